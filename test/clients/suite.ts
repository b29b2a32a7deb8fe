/**
 * Shared setup for the client conformance tests, which assert on the cluster's state and on the requests that
 * the relays recorded.
 */
import { createHash, randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { generateX25519Identity } from "age-encryption";
import { afterAll, beforeAll, type TestContext, test } from "vitest";
import { type CertificateFiles, ensureCertificate } from "../../cli/local-cluster/certificate.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { eventually } from "../support/eventually.ts";
import { PATIENT_TIMING } from "../support/timing.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { type Operation, type Request, startDriver } from "./driver.ts";
import { BUILD_MS, buildDrivers, type Commands, HELPERS, type Language } from "./programs.ts";
import { type Reply, startRelays } from "./relays.ts";

export const PART_BYTES = 64 * 1_024;
export const SUBMISSION = /^POST \/api\/v1\/tasks\/(idle|echo|batch)/;
export const PART = /^PUT /;
export const DOWNLOAD = /^GET \/api\/v1\/files\//;

export let cluster: TestCluster;
export let poolKey: string;
/** The relays' TLS certificate, created in the same way as for `troika start --https`. */
export let tls: CertificateFiles;
let directory: string;
let commands: Commands;

export const sha256 = (bytes: Uint8Array) => createHash("sha256").update(bytes).digest("hex");
export const unique = (more: object = {}) => JSON.stringify({ nonce: randomUUID(), ...more });

export function newPath(name = "result"): string {
  return join(mkdtempSync(join(directory, "a folder ")), name);
}

export function writeTempFile(content: string | Uint8Array, name = "data"): string {
  const path = newPath(name);
  writeFileSync(path, content);
  return path;
}

/** Builds a retryable error response in the cluster's format. */
export function problem(status: number, code: string, headers = {}): Reply {
  const type = `urn:troika:problem:${code}`;
  const body = JSON.stringify({ type, status, code, detail: "not now", retryable: true });
  return { status, headers: { "content-type": "application/problem+json", ...headers }, body };
}

export async function storedFileWith(content: Uint8Array) {
  return (await cluster.client.files.list()).items.find((file) => file.sha256 === sha256(content));
}

/** Submits a task that no worker will prove, bypassing the drivers. */
export async function idleTask(options: object = {}): Promise<string> {
  return (await cluster.client.tasks.submit("idle", { input: { nonce: randomUUID() }, ...options })).task_id;
}

export async function connect(language: Language, context: TestContext, variables = {}, retryForMs?: number) {
  const relays = await startRelays(cluster.url, tls);
  const env = {
    TROIKA_URL: `${relays.urls.join("/, ")},`,
    TROIKA_TOKEN: "ann",
    TROIKA_TOKEN_FILE: "",
    NODE_EXTRA_CA_CERTS: tls.certificateFile,
    ...variables,
  };
  const driver = startDriver(commands[language], env, retryForMs);
  context.onTestFinished(() => {
    driver.stop();
    relays.closeAll();
  });
  const submit = (request: Request = { input: unique() }, circuit = "idle") =>
    driver.run({ do: "submit", circuit, request });
  async function result(id: string): Promise<Buffer> {
    const path = newPath();
    await driver.run({ do: "wait", id, timeout_ms: 100_000, path });
    return readFileSync(path);
  }
  /** Starts an operation, and cancels it in the language's usual way once `condition` holds. Returns its error code. */
  async function cancelWhen(operation: Operation, condition: () => unknown) {
    const trigger = newPath();
    const cancel = eventually("it is time to cancel", condition).then(() => writeFileSync(trigger, ""));
    const [response] = await Promise.all([driver.ask({ ...operation, cancel_on: trigger }), cancel]);
    return response.error?.code;
  }
  return { ...driver, relays, submit, result, cancelWhen };
}

export type Connected = Awaited<ReturnType<typeof connect>>;

export function each(
  languages: readonly Language[],
  name: string,
  body: (client: Connected) => Promise<void>,
) {
  test.concurrent.for(languages)(`%s: ${name}`, async (language, context) =>
    body(await connect(language, context)),
  );
}

/**
 * Builds the drivers and starts a cluster for the current test file. Tasks for the `idle` circuit stay
 * pending, because no worker supports it. The optional pool handles `echo`, plus one circuit per language
 * that runs that language's `job` helper.
 */
export function useCluster({ replicas = 1, pool = false } = {}): void {
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "troika clients-"));
    commands = await buildDrivers(directory);
    tls = await ensureCertificate(join(directory, "tls"), Date.now());
    poolKey = await generateX25519Identity();
    const helpers = HELPERS.map((name) => [name, { run: [...commands[name], "serve"], job: "{job}" }]);
    // `echo` outputs the task's input, followed by its files in name order.
    const echo = { run: ["sh", "-c", 'cd "$2" && cat "$1" $(ls) > "$0"', "{output}", "{input}", "{files}"] };
    const tokens = [
      tokenEntryOf("admin", "operator"),
      tokenEntryOf("ann", "submitter"),
      tokenEntryOf("bob", "submitter"),
    ];
    cluster = await startCluster({
      token: "admin",
      variables: {
        REPLICAS: String(replicas),
        ...PATIENT_TIMING,
        TROIKA_TOKENS: JSON.stringify(tokens),
        FILE_PART_KIB: String(PART_BYTES / 1_024),
        MACHINE_FAULT_WAIT_MS: "3600000",
      },
      pool: pool && {
        PROVERS_FILE: writeTempFile(JSON.stringify({ circuits: { echo, ...Object.fromEntries(helpers) } })),
        TROIKA_IDENTITY_FILE: writeTempFile(`${poolKey}\n`),
      },
    });
    for (const name of ["idle", "echo", ...HELPERS]) {
      const { file_id } = await cluster.client.files.upload(Buffer.from("the-key"));
      await cluster.client.circuits.put(name, { system: "external", artifacts: { key: { file_id } } });
    }
  }, BUILD_MS);

  afterAll(async () => {
    await cluster?.close();
    rmSync(directory, { recursive: true, force: true });
  });
}

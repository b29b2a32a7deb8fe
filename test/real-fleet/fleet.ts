/**
 * A test fleet for a real cluster: machines that run `troika pool` as a process, a bucket, and a dedicated
 * SP1 program. The provers are shell scripts that print a precomputed proof, which the cluster verifies. Set
 * `POOL_CHECKOUT` to run the pools from a different checkout.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { TestContext } from "vitest";
import type { TaskResponse } from "../../src/api/tasks.ts";
import { type Client, type ClientOptions, createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { sp1Fixture } from "../proofs/registered/fixtures.ts";
import { type FileServer, startFileServer } from "../worker-sim/artifacts/file-server.ts";
import { type Link, startLink } from "./link.ts";

export const CHECKOUT = process.env.POOL_CHECKOUT ?? fileURLToPath(new URL("../..", import.meta.url));
const WAIT_MS = 45_000;
const { program_vkey, proof, public_values } = sp1Fixture("6.1");

export const PROVE = 'echo "$PROOF"';
/** A prover script that blocks until the test calls `finish`. */
export const PROVE_SLOWLY = `echo $$ >> "$HOME/starts"; until [ -e "$HOME/finish" ]; do sleep 0.1; done; ${PROVE}`;

export interface MachineOptions {
  readonly env?: NodeJS.ProcessEnv;
  /** Extra fields for the command's entry in the provers file. */
  readonly command?: object;
  /** Headers that the pool sends to the bucket. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The circuits to prove. Defaults to the fleet's program. */
  readonly circuits?: readonly string[];
}

export class Machine {
  readonly home = mkdtempSync(join(tmpdir(), "troika fleet "));
  readonly link: Link;
  readonly env: NodeJS.ProcessEnv;
  /** The output of all pools that have run on this machine. */
  log = "";
  #pool: ChildProcess | undefined;

  constructor(link: Link, provers: object, env: NodeJS.ProcessEnv) {
    this.link = link;
    const { PATH, NODE_COMPILE_CACHE } = process.env;
    const PROVERS_FILE = join(this.home, "provers.json");
    writeFileSync(PROVERS_FILE, JSON.stringify(provers));
    const PROOF = JSON.stringify({ proof, public_values });
    this.env = {
      PATH,
      NODE_COMPILE_CACHE,
      HOME: this.home,
      TROIKA_URL: link.url,
      CONCURRENCY: "1",
      PROVERS_FILE,
      PROOF,
      ...env,
    };
  }

  start(args: readonly string[] = [join(CHECKOUT, "cli/troika.js"), "pool"]): this {
    this.#pool = spawn(process.execPath, args, { env: this.env, cwd: this.home });
    for (const stream of [this.#pool.stdout, this.#pool.stderr]) {
      stream?.on("data", (chunk) => {
        this.log += chunk;
      });
    }
    return this;
  }

  get runs(): boolean {
    return this.#pool?.exitCode === null && this.#pool.signalCode === null;
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (this.runs && this.#pool?.kill(signal)) await once(this.#pool, "exit");
  }

  async logs(text: string, times = 1): Promise<void> {
    const pool = { hasExited: () => false, output: () => this.log };
    await eventually(`the pool logs "${text}"`, () => this.log.split(text).length > times, undefined, pool);
  }

  /** The process IDs of the blocking provers, such as `PROVE_SLOWLY`, that have started a proof. */
  get starts(): readonly number[] {
    const path = join(this.home, "starts");
    return existsSync(path) ? (readFileSync(path, "utf8").match(/\d+/g) ?? []).map(Number) : [];
  }

  async proves(): Promise<void> {
    await eventually("a proof has begun", () => this.starts.length > 0);
  }

  finish(): void {
    writeFileSync(join(this.home, "finish"), "");
  }

  /** Undoes `finish`, so that proofs block again, and clears `starts`. */
  reset(): void {
    for (const name of ["finish", "starts"]) rmSync(join(this.home, name), { force: true });
  }

  filesWith(text: string): readonly string[] {
    try {
      return readdirSync(this.home, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map(({ parentPath, name }) => join(parentPath, name))
        .filter((path) => readFileSync(path).includes(text));
    } catch (error) {
      // A killed pool's directory may be removed during the scan, which makes the listing stale. Scan again.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT" || !existsSync(this.home)) throw error;
      return this.filesWith(text);
    }
  }

  /** The tasks whose proofs are in the spool. */
  get spooled(): readonly string[] {
    const results = this.filesWith(proof).filter((path) => path.endsWith(".json"));
    return results.map((path) => JSON.parse(readFileSync(path, "utf8")).task_id);
  }
}

export interface Fleet {
  readonly circuit: string;
  readonly client: Client;
  readonly bucket: FileServer;
  /** Registers an additional SP1 program, and returns its circuit name. */
  program(): Promise<string>;
  /** Creates a machine with the given prover script, without starting its pool. */
  machine(script: string, options?: MachineOptions): Promise<Machine>;
  /** Puts an input into the bucket. */
  file(content?: string): { readonly url: string; readonly sha256: string; readonly bytes: number };
  submit(body?: object, circuit?: string): Promise<string>;
  ended(taskId: string): Promise<TaskResponse>;
  outcomes(taskId: string): Promise<readonly (string | undefined)[]>;
}

export async function startFleet(
  cluster: ClientOptions & { readonly url: string },
  context: TestContext,
): Promise<Fleet> {
  const client = createClient(cluster);
  const bucket = await startFileServer();
  const machines: Machine[] = [];
  context.onTestFailed(() => console.log(machines.map(({ log }) => log.slice(-3_000)).join("\n")));
  context.onTestFinished(async () => {
    for (const machine of machines) {
      await machine.stop("SIGKILL");
      machine.link.close();
      rmSync(machine.home, { recursive: true, force: true, maxRetries: 3 });
    }
    await bucket.close();
  });
  async function program(): Promise<string> {
    const name = `block-${randomUUID().slice(0, 8)}`;
    await client.circuits.put(name, { system: "sp1", program_vkey, versions: ["6.1"] });
    return name;
  }
  const circuit = await program();
  return {
    circuit,
    client,
    bucket,
    program,
    async machine(script, { env, command, headers = {}, circuits = [circuit] } = {}) {
      const provers = {
        circuits: Object.fromEntries(
          circuits.map((name) => [name, { run: ["/bin/sh", "-c", script], ...command }]),
        ),
        hosts: { [new URL(bucket.url).host]: { headers } },
      };
      const machine = new Machine(await startLink(cluster.url), provers, {
        CIRCUITS: circuits.join(),
        ...env,
      });
      machines.push(machine);
      return machine;
    },
    file(content = randomUUID()) {
      const path = `/${randomUUID()}`;
      bucket.files.set(path, Buffer.from(content));
      return {
        url: bucket.url + path,
        sha256: createHash("sha256").update(content).digest("hex"),
        bytes: content.length,
      };
    },
    submit: async (body, name = circuit) =>
      (await client.tasks.submit(name, { input: { block: randomUUID() }, ...body })).task_id,
    ended: (taskId) => client.tasks.wait(taskId, { timeout_ms: WAIT_MS }),
    outcomes: async (taskId) => (await client.tasks.attempts(taskId)).items.map(({ outcome }) => outcome),
  };
}

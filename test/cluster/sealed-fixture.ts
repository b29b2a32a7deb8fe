/**
 * A cluster for sealed tasks, behind a proxy that records every byte that the command line, the client and
 * the pool send to it.
 */
import { once } from "node:events";
import { globSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, vi } from "vitest";
import { createProgram, run } from "../../cli/program.ts";
import { Problem } from "../../process/problem.ts";
import type { TaskResponse } from "../../src/api/tasks.ts";
import { createClient } from "../../src/client/index.ts";
import { startCluster } from "../../testing/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool } from "../../worker-sim/pool/pool.ts";
import { PATIENT_TIMING } from "../support/timing.ts";

/** A marker that every private input contains, so that tests can search for leaks. */
export const SECRET = "73105928461977";

const PREIMAGE = fileURLToPath(new URL("../../worker-sim/circuits/preimage/preimage", import.meta.url));

/**
 * A careless prover that prints its input to stderr. It counts its runs, and returns its input followed by
 * its `data` file.
 */
const ECHO = `
const fs = require("node:fs");
const [runs, input, output, files] = process.argv.slice(1);
const text = fs.readFileSync(input, "utf8");
fs.appendFileSync(runs, ".");
console.error(text);
if (text.includes("refuse")) process.exit(65);
fs.writeFileSync(output, text + (fs.existsSync(files + "/data") ? fs.readFileSync(files + "/data", "utf8") : ""));`;

/**
 * A long-running prover that fails every task with an error containing all the inputs that it has seen so
 * far.
 */
const GOSSIP = `
let seen = "";
require("node:readline").createInterface({ input: process.stdin }).on("line", (path) => {
  seen += require("node:fs").readFileSync(path, "utf8");
  console.log(JSON.stringify({ error: seen, exit: 65 }));
});`;

function filesWithSecret(directory: string): readonly string[] {
  return globSync("**", { cwd: directory }).filter((name) => {
    const path = join(directory, name);
    return statSync(path, { throwIfNoEntry: false })?.isFile() && readFileSync(path).includes(SECRET);
  });
}

export async function startSealedFixture() {
  const directory = mkdtempSync(join(tmpdir(), "troika sealed-"));
  const at = (...names: readonly string[]): string => join(directory, ...names);
  const cluster = await startCluster({
    directory: at("cluster"),
    variables: { ...PATIENT_TIMING, INPUT_RETENTION: "until-deleted" },
  });
  const sent: Buffer[][] = [];
  const sockets = new Set<Socket>();
  const proxy = createServer((near) => {
    const far = connect(Number(new URL(cluster.url).port), "127.0.0.1");
    const chunks: Buffer[] = [];
    sent.push(chunks);
    near.on("data", (chunk: Buffer) => chunks.push(chunk));
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(from.setNoDelay().on("error", () => to.destroy()));
      from.pipe(to);
    }
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const client = createClient({ url });
  const logs: string[] = [];
  const pools: (() => Promise<void>)[] = [];

  function written(name: string, content: string | Uint8Array): string {
    writeFileSync(at(name), content);
    return at(name);
  }

  /** Runs a CLI command in-process. Returns its exit code and output, with any error as the last line. */
  async function troika(
    ...args: readonly string[]
  ): Promise<{ readonly code: number; readonly text: string }> {
    const lines: string[] = [];
    const spies = (["log", "error"] as const).map((name) =>
      vi.spyOn(console, name).mockImplementation((line) => void lines.push(line)),
    );
    const problem = await run(
      await createProgram(args[0]),
      args[0] === "key" ? [...args] : [...args, "--url", url],
    )
      .catch((error: unknown) => (error instanceof Problem ? error : Promise.reject(error)))
      .finally(() => spies.map((spy) => spy.mockRestore()));
    return { code: problem?.exitCode ?? 0, text: [...lines, problem?.message ?? ""].join("\n").trim() };
  }

  async function startPool(variables: Readonly<Record<string, string>>): Promise<void> {
    const provers = {
      echo: { run: [process.execPath, "-e", ECHO, written("runs", ""), "{input}", "{output}", "{files}"] },
      gossip: { run: [process.execPath, "-e", GOSSIP], job: "{input}" },
    };
    const env = {
      TROIKA_URL: url,
      CONCURRENCY: "1",
      DRAIN_MS: "0",
      ARTIFACTS_DIR: at("pool"),
      PROVERS_FILE: written("provers.json", JSON.stringify({ circuits: provers })),
      ...variables,
    };
    const log = (...line: readonly unknown[]): void => void logs.push(JSON.stringify(line));
    const configuration = readPoolConfiguration(env);
    const pool = await createPool({ configuration, client, metrics: new PoolMetrics(), log, env });
    const running = pool.run();
    pools.push(() => {
      pool.drain();
      return running;
    });
  }

  /** The circuit's signal `context` is an ordinary public input here. */
  await cluster.addCircuit("hash", { wasm: `${PREIMAGE}.wasm`, zkey: `${PREIMAGE}.zkey`, public: "context" });
  for (const name of ["echo", "gossip"]) await client.circuits.put(name, { system: "external" });

  return {
    cluster,
    client,
    url,
    logs,
    at,
    written,
    troika,
    startPool,
    runs: (): number => readFileSync(at("runs")).length,
    async ended(circuit: string, body: object): Promise<TaskResponse> {
      return client.tasks.get((await client.tasks.submit(circuit, body)).task_id, { wait: 25 });
    },
    /**
     * Checks that no secret appears in the recorded traffic, in an export, or in the files or logs of the
     * cluster and the pool.
     */
    async expectNoSecret(): Promise<void> {
      expect(await troika("export", at("backup.jsonl"))).toMatchObject({ code: 0 });
      const places = {
        wire: sent.map((chunks) => Buffer.concat(chunks).toString("latin1")).join(),
        backup: readFileSync(at("backup.jsonl"), "utf8"),
        logs: [...logs, ...cluster.logs].join(),
      };
      for (const place of [places.wire, places.backup]) expect(place).toContain("BEGIN AGE ENCRYPTED FILE");
      const leaks = Object.entries(places).filter(([, text]) =>
        new RegExp(`${SECRET}|AGE-SECRET-KEY`).test(text),
      );
      expect([
        ...leaks.map(([name]) => name),
        ...filesWithSecret(at("cluster")),
        ...filesWithSecret(at("pool")),
      ]).toEqual([]);
    },
    async close(): Promise<void> {
      for (const end of pools) await end();
      proxy.close();
      for (const socket of sockets) socket.destroy();
      await cluster.close();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

export type SealedFixture = Awaited<ReturnType<typeof startSealedFixture>>;

/** Tests what a pool does when its keys don't all fit in the cache. The cache and the downloads are real. */
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { openArtifactCache } from "../../worker-sim/artifacts/cache.ts";
import { ArtifactProblem } from "../../worker-sim/artifacts/problem.ts";
import { ServedCircuits, type Subpool } from "../../worker-sim/pool/circuits/served-circuits.ts";
import type { RegisteredCircuit } from "../../worker-sim/prover/downloads/registered-circuit.ts";
import { startFileServer } from "./artifacts/file-server.ts";

const KEY_BYTES = 10_000;

/**
 * Sets up two keys and a cache that fits only one. The first free-space readings are stale, as if taken
 * before the first download had finished.
 */
async function overbooked(turnMsMin = 0, usedAt = (): number | undefined => undefined) {
  const directory = mkdtempSync(join(tmpdir(), "troika served "));
  const server = await startFileServer();
  const rules = { hosts: {}, loopback: true };
  const cache = await openArtifactCache({ directory, bytes_max: 1.5 * KEY_BYTES, rules });
  onTestFinished(async () => {
    await cache.close();
    await server.close();
    rmSync(directory, { recursive: true });
  });
  const listed = ["a", "b"].map((name) => {
    const content = Buffer.alloc(KEY_BYTES, name);
    server.files.set(`/${name}`, content);
    const sha256 = createHash("sha256").update(content).digest("hex");
    return { name, artifacts: { key: { url: `${server.url}/${name}`, sha256, bytes: KEY_BYTES } } };
  });
  const circuits: RegisteredCircuit[] = [];
  const problems: string[] = [];
  const subpool = {
    prover: { circuits, add: (one: RegisteredCircuit) => circuits.push(one), remove: () => circuits.pop() },
    pool: {
      announce: async () => {},
      setProblem: async (_: string, problem?: string) => problem && problems.push(problem),
      withdraw: async (_: string, remove: () => void) => remove(),
      usedAt,
    },
  } as unknown as Subpool;
  const outdated = Array(2).fill(await cache.room());
  const served = new ServedCircuits({
    cache: { ...cache, room: async () => outdated.pop() ?? cache.room() },
    log: (message, _fields, level) => void (level === "warn" && problems.push(message)),
    signal: new AbortController().signal,
    subpoolOf: () => subpool,
    downloading: new Set(),
    pause_ms: 60_000,
    timeouts: { idle_ms: 60_000, turn_ms_min: turnMsMin },
  });
  await served.follow(listed as unknown as RegisteredCircuit[]);
  return { served, circuits, problems, cache };
}

test("a key that doesn't fit in the cache causes no warning, and replaces an unused key once a task needs it", async () => {
  const { served, circuits, problems } = await overbooked();
  expect(problems).toEqual([]);
  await served.meet({ waiting: new Map([["b", { waited_ms: 0, has_provers: false }]]), is_partial: false });
  expect({ circuits, problems }).toMatchObject({ circuits: [{ name: "b" }], problems: [] });
});

test.for([
  ["transient", true],
  ["task", false],
] as const)("after a %s failure of a key, the next try is within 30 seconds: %s", async ([fault, isSoon]) => {
  const take = () => Promise.reject(new ArtifactProblem("file a", "it failed", { fault }));
  const served = new ServedCircuits({
    cache: { ...(await overbooked()).cache, take },
    log: () => {},
    signal: new AbortController().signal,
    subpoolOf: () =>
      ({ prover: { circuits: [] }, pool: { setProblem: async () => {} } }) as unknown as Subpool,
    downloading: new Set(),
    pause_ms: 600_000,
    timeouts: { idle_ms: 60_000, turn_ms_min: 0 },
  });
  const key = { url: "https://cluster/a", sha256: "0".repeat(64), bytes: 1 };
  await served.follow([{ name: "keyed", artifacts: { key } }] as unknown as RegisteredCircuit[]);
  expect(served.retry_at < Date.now() + 30_000).toBe(isSoon);
});

test("when two busy circuits compete for the cache, each keeps its key for at least turn_ms_min", async () => {
  const TURN_MS = 1_500;
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const { served, circuits } = await overbooked(TURN_MS, () => Date.now());
  const waiting = new Map(["a", "b"].map((name) => [name, { waited_ms: 0, has_provers: false }]));
  const holders: string[] = [];
  for (const ms of [TURN_MS - 1, 1, TURN_MS - 1, 1]) {
    vi.advanceTimersByTime(ms);
    await served.meet({ waiting, is_partial: false });
    holders.push(circuits.map(({ name }) => name).join());
  }
  expect(holders).toEqual(["a", "b", "b", "a"]);
});

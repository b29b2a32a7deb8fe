import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";

const PROGRAM = `
  import { constants, PerformanceObserver } from "node:perf_hooks";
  import { setImmediate } from "node:timers/promises";
  import { cachedDataVersionTag } from "node:v8";
  import { runInNewContext } from "node:vm";
  import { noteDeadBuffers } from "${new URL("../../src/client/dead-buffers.ts", import.meta.url)}";

  // The tag is a hash of V8's version and flags.
  const state = () => ({ here: typeof gc, inNewContext: runInNewContext("typeof gc"), tag: cachedDataVersionTag() });
  const before = state();
  const observer = new PerformanceObserver((list) => entries.push(...list.getEntries()));
  const entries = [];
  observer.observe({ type: "gc" });
  for (let mib = 0; mib < 100; mib++) noteDeadBuffers(2 ** 20);
  await setImmediate();
  entries.push(...observer.takeRecords());
  const minor = entries.filter(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MINOR).length;
  console.log(JSON.stringify({ before, after: state(), minor }));`;

test.for([
  { flags: [], gc: "undefined" },
  { flags: ["--expose-gc"], gc: "function" },
])("collects dead buffers, and leaves V8's flags as they were: $flags", async ({ flags, gc }) => {
  const args = [...flags, "--input-type=module", "-e", PROGRAM];
  const { before, after, minor } = JSON.parse((await promisify(execFile)(process.execPath, args)).stdout);
  expect(before).toMatchObject({ here: gc, inNewContext: gc });
  expect(after).toEqual(before);
  expect(minor).toBeGreaterThan(90);
});

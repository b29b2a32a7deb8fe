/**
 * Compares submission throughput with a token stored in the cluster and with one from `TROIKA_TOKENS`. It
 * alternates between them on one cluster with 1,000 stored tokens, over 32 connections, and reports the ratio
 * within each pair.
 *
 *     npx node bench/tokens.ts
 */
import { hash } from "node:crypto";
import { createClient } from "../src/client/index.ts";
import { drive, httpTo } from "../test/support/generator.ts";
import { tokenEntryOf } from "../test/support/tokens.ts";
import { startTroika } from "../test/support/troika.ts";
import { lineOf } from "./figure.ts";
import { cpuMs } from "./vitals.ts";
import { submitNoop } from "./workloads.ts";

const PAIRS = 9;
const LOAD = { connections: 32, seconds: 1.5, warmup_seconds: 0 };

const TROIKA_TOKENS = JSON.stringify([
  tokenEntryOf("root", "operator"),
  tokenEntryOf("variable", "submitter"),
]);
const workerd = await startTroika({ TROIKA_TOKENS, MEMORY_MB: "500" });

async function measure(
  token: string,
): Promise<{ readonly per_second: number; readonly processor_ms: number }> {
  const http = httpTo(workerd.url, LOAD.connections, token);
  const before = cpuMs(workerd.pid);
  const { per_second, count } = await drive(submitNoop(http), LOAD).finally(() => http.close());
  return { per_second, processor_ms: (cpuMs(workerd.pid) - before) / count };
}

try {
  const { tokens } = createClient({ url: workerd.url, token: "root" });
  for (let nth = 0; nth < 1_000; nth++)
    await tokens.put(`stored-${nth}`, { sha256: hash("sha256", `stored-${nth}`), role: "submitter" });
  await measure("variable");
  const pairs = [];
  for (let nth = 0; nth < PAIRS; nth++) {
    // Alternate which token goes first, so that the growing backlog doesn't bias the result.
    const early = nth % 2 === 0 ? await measure("stored-0") : undefined;
    const variable = await measure("variable");
    pairs.push({ variable, stored: early ?? (await measure("stored-0")) });
  }
  for (const [name, field, better] of [
    ["submissions a second, stored to variable", "per_second", "higher"],
    ["CPU time of a submission, stored to variable", "processor_ms", "lower"],
  ] as const) {
    const samples = pairs.map(({ stored, variable }) => stored[field] / variable[field]);
    console.log(lineOf({ name, unit: "times", better, samples }));
  }
} finally {
  await workerd.close();
}

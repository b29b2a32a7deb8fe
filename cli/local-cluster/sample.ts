/**
 * Submits a sample task and prints each step: accepted, assigned, proved, verified, committed. If an earlier
 * run has already proved the sample, it shows that proof, and then submits another task with new content.
 */

import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import type { TaskResponse } from "../../src/api/tasks.ts";
import { type Client, ClientError, createClient } from "../../src/client/index.ts";
import { hasEnded } from "../../src/state-machine/task-status.ts";
import { short } from "../terminal/output.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { type Layout, routerUrl } from "./layout.ts";

const SAMPLE_LEAVES: readonly string[] = [
  "0x1234567890abcdef1234567890abcdef1234567890abcdef1234567890abcdef",
  "0xfedcba0987654321fedcba0987654321fedcba0987654321fedcba0987654321",
];

const PROOF_MS = 120_000;
const POLL_MS = 25;
const REPLICAS_MS = 5_000;

export interface SampleOptions {
  readonly layout: Layout;
  readonly terminal: Terminal;
  readonly stopped: AbortSignal;
}

/**
 * Runs the sample task and prints its progress.
 * @throws {Problem} If the task fails or times out.
 */
export async function showSample(options: SampleOptions): Promise<void> {
  const client = createClient({ url: routerUrl(options.layout) });
  const sample = await runTask(client, SAMPLE_LEAVES, options);
  if (!sample.cached) {
    options.terminal.text(summary(sample.task));
    return;
  }
  options.terminal.step("cached", `an earlier run proved this task at ${sample.task.completed_at}`);
  options.terminal.text(summary(sample.task));
  options.terminal.step("again", "a new task with an additional random leaf");
  const fresh = await runTask(client, [...SAMPLE_LEAVES, `0x${randomBytes(32).toString("hex")}`], options);
  options.terminal.text(summary(fresh.task));
}

async function runTask(
  client: Client,
  leaves: readonly string[],
  { layout, terminal, stopped }: SampleOptions,
): Promise<{ readonly task: TaskResponse; readonly cached: boolean }> {
  const startedAt = Date.now();
  try {
    const { task_id, status } = await client.tasks.submitMerkle(
      { leaves, leaf_index: 0 },
      { signal: stopped },
    );
    if (status === "cached") {
      const task = await client.tasks.wait(task_id, { signal: stopped, timeout_ms: PROOF_MS });
      return { task: requireCompleted(task), cached: true };
    }
    terminal.step(
      "accepted",
      `task ${task_id}, a Merkle proof over ${leaves.length} leaves (${Date.now() - startedAt} ms)`,
    );
    let assigned = false;
    for (;;) {
      const task = await client.tasks.get(task_id, { signal: stopped });
      if (!assigned && task.worker_id !== undefined) {
        assigned = true;
        terminal.step("assigned", `to ${task.worker_id}, attempt ${task.attempt ?? 1}`);
      }
      if (task.status === "completed") {
        const { items } = await client.tasks.attempts(task_id, { signal: stopped });
        const provedMs = items.find(({ proved_ms }) => proved_ms !== undefined)?.proved_ms;
        if (provedMs !== undefined) terminal.step("proved", `in ${provedMs} ms`);
        terminal.step("verified", "by the router, with its own verifying key");
        const { commit_index } = await client.status(undefined, { signal: stopped });
        const holders = await replicasAt(commit_index, client, layout, stopped);
        terminal.step(
          "committed",
          `at log index ${commit_index}, on ${holders} of ${layout.replicas} replicas`,
        );
        return { task: requireCompleted(task), cached: false };
      }
      if (hasEnded(task.status)) requireCompleted(task);
      if (Date.now() - startedAt > PROOF_MS) {
        throw new Problem(
          `The sample task ${task_id} is still ${task.status} after ${PROOF_MS / 1000} s. Check the pool's log, ${layout.logDirectory}/pool.log.`,
        );
      }
      await sleep(POLL_MS, undefined, { signal: stopped });
    }
  } catch (error) {
    if (error instanceof ClientError) throw new Problem(`The sample task failed: ${error.message}`);
    throw error;
  }
}

function requireCompleted(task: TaskResponse): TaskResponse {
  if (task.status === "completed") return task;
  throw new Problem(
    `The sample task ${task.task_id} didn't complete (${task.status}): ${task.error ?? "no reason was given"}`,
  );
}

/** The number of replicas that have applied `index`. Waits a few seconds for all of them. */
async function replicasAt(
  index: number,
  client: Client,
  layout: Layout,
  signal: AbortSignal,
): Promise<number> {
  const startedAt = Date.now();
  for (;;) {
    const applied = await Promise.all(
      layout.members.map(async ({ name }) => {
        try {
          return (await client.status(name, { signal })).applied_index;
        } catch (error) {
          if (error instanceof ClientError) return -1;
          throw error;
        }
      }),
    );
    const holders = applied.filter((at) => at >= index).length;
    if (holders === layout.replicas || Date.now() - startedAt > REPLICAS_MS) return holders;
    await sleep(POLL_MS, undefined, { signal });
  }
}

/** The first number in a point, however its coordinates are nested. */
function firstOf(point: unknown): string {
  return Array.isArray(point) ? firstOf(point[0]) : short(String(point));
}

function summary(task: TaskResponse): string {
  const proof = (task.proof ?? {}) as Readonly<Record<string, unknown>>;
  const rows: readonly (readonly [string, string])[] = [
    ["task", task.task_id],
    ["circuit", `${task.circuit_type}, ${String(proof.protocol)} over ${String(proof.curve)}`],
    ["merkle_root", task.merkle_root ?? ""],
    ["public_inputs", `[${(task.public_inputs ?? []).map((input) => short(String(input))).join(", ")}]`],
    ["proof", `pi_a ${firstOf(proof.pi_a)}  pi_b ${firstOf(proof.pi_b)}  pi_c ${firstOf(proof.pi_c)}`],
    ["worker", task.worker_id ?? ""],
  ];
  return `\n${rows.map(([name, value]) => `        ${name.padEnd(14)}${value}`).join("\n")}\n`;
}

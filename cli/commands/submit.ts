/** `submit` and `watch`: follows a task until it ends, and prints each change of its status. */

import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { worded } from "../../process/installation.ts";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { endedStatuses } from "../../src/api/constants.ts";
import { parseJson } from "../../src/api/json-file.ts";
import type { TaskAnswer } from "../../src/api/tasks.ts";
import { RETRY_FOR_MS } from "../../src/client/channel.ts";
import type { Client, StoredFile } from "../../src/client/index.ts";
import { printable } from "../../src/telemetry/printable.ts";
import { registeredSubmission } from "../circuits/submission.ts";
import { stateRootOf } from "../directories.ts";
import { required, type TargetFlags, withTarget, withTimeout } from "../flags.ts";
import { megabytes } from "../progress.ts";
import { type NamedPaths, namedPath, uploadAll } from "../transfers.ts";
import { print, printJson, short } from "./output.ts";
import { clientFor, orProblem, type Target } from "./target.ts";

/** Seconds of one long poll. Changes of the status become visible only between polls. */
const POLL_S = 0.5;
/** The router answers within this time, also without a majority. */
const ANSWER_MS = 5_000;
/** A pool needs up to ten seconds to see a new circuit. */
const WORKER_MISSING_MS = 12_000;

type Labels = Readonly<Record<string, string>>;

export interface SubmitOptions extends Target {
  readonly circuit: string;
  /** JSON, `@file` or `-` for standard input. */
  readonly input: string;
  readonly file?: NamedPaths;
  readonly requires?: Labels;
  readonly wait: boolean;
  readonly json: boolean;
  readonly timeout_ms: number;
}

export interface WatchOptions extends Target {
  readonly task_id: string;
  readonly json: boolean;
  readonly timeout_ms: number;
}

function readInput(text: string): object {
  const source = text === "-" ? 0 : text.startsWith("@") ? text.slice(1) : undefined;
  let json: string | Uint8Array = text;
  try {
    if (source !== undefined) json = readFileSync(source);
  } catch (error) {
    throw new Problem(`${text} cannot be read: ${error instanceof Error ? error.message : String(error)}.`);
  }
  let value: unknown;
  try {
    value = parseJson(json);
  } catch (error) {
    const what = error instanceof Error ? error.message : String(error);
    throw new UsageProblem(
      `The input is not valid JSON (${what}): use '{"leaves":["0x12"]}', @file, or - for standard input.`,
    );
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new UsageProblem('The input must be a JSON object, like {"leaves":["0x12"]}.');
  }
  return value;
}

/** Prints nothing with `--json`. */
function progress(json: boolean): (word: string, text: string) => void {
  const began = Date.now();
  if (json) return () => undefined;
  return (word, text) => {
    const seconds = ((Date.now() - began) / 1_000).toFixed(1);
    print(`${`${seconds}s`.padStart(7)}  ${word.padEnd(12)}${text}`.trimEnd());
  };
}

function describe(task: TaskAnswer): string {
  switch (task.status) {
    case "scheduled":
      return `until ${task.not_before ?? "its start time"}`;
    case "pending":
      if (task.paused) return `waiting until the circuit ${task.circuit} is resumed`;
      if (task.unmatched)
        return `no worker has what the task needs: ${JSON.stringify(task.requires ?? "files")}`;
      return task.error === undefined
        ? "waiting for a worker"
        : `waiting for the next attempt: ${task.error}`;
    case "assigned":
    case "in_progress": {
      const done = task.progress === undefined ? "" : `, ${Math.round(100 * task.progress)} % done`;
      return `${task.worker_id ?? "a worker"}, attempt ${task.attempt ?? 1} of ${task.max_attempts}${done}`;
    }
    case "completed":
      return `by ${task.worker_id ?? "a worker"}, ${task.verified === false ? "not verified" : "proof verified"}`;
    case "failed":
    case "cancelled":
    case "expired":
      return task.error ?? "";
  }
}

async function follow(client: Client, options: WatchOptions): Promise<void> {
  const { task_id, json, timeout_ms } = options;
  const say = progress(json);
  const began = Date.now();
  const deadline = began + timeout_ms;
  let look_for_worker_at = Math.min(began + WORKER_MISSING_MS, deadline);
  let seen = "";
  for (;;) {
    const task = await orProblem(
      `Task ${task_id} cannot be watched`,
      client.tasks.get(task_id, { wait: POLL_S }),
    );
    const now = `${task.status} ${task.attempt ?? 0} ${describe(task)}`;
    if (now !== seen) say(task.status, describe(task));
    seen = now;
    if (endedStatuses.has(task.status)) {
      if (json) printJson(task);
      else if (task.status === "completed") console.log(`\n${summary(task)}`);
      if (task.status === "completed") return;
      throw new Problem(
        `Task ${task_id} ended as ${task.status}${task.error === undefined ? "" : `: ${printable(task.error)}`}.`,
      );
    }
    if (task.status === "pending" && Date.now() >= look_for_worker_at) {
      look_for_worker_at = Number.POSITIVE_INFINITY;
      if (await lacksWorker(client, task.circuit))
        say("pending", `no active worker proves ${task.circuit}: ${await adviceFor(client, task.circuit)}`);
    }
    if (Date.now() >= deadline) {
      throw new Problem(
        `Task ${task_id} is still ${task.status} after ${timeout_ms / 1_000} s: continue with \`npm run troika -- watch ${task_id}\`.`,
      );
    }
  }
}

async function lacksWorker(client: Client, circuit: string): Promise<boolean> {
  const query = { circuit, state: "active" } as const;
  const { items } = await orProblem("The workers cannot be listed", client.workers.list(query));
  return items.length === 0;
}

/** Pools prove a circuit without files only with a command, and do not log that they have none. */
async function adviceFor(client: Client, name: string): Promise<string> {
  const circuit = await orProblem("The circuit cannot be read", client.circuits.get(name));
  return circuit.source === "registered" && Object.keys(circuit.artifacts ?? {}).length === 0
    ? "it has no files, so a pool needs a command for it in its PROVERS_FILE"
    : "the log of your worker pool says why";
}

function summary(task: TaskAnswer): string {
  const inputs = (task.public_inputs ?? []).map((input) => short(String(input))).join(", ");
  const rows: readonly (readonly [string, string])[] =
    task.verified === false
      ? [
          ["circuit", task.circuit],
          ["result", megabytes((task.proof as StoredFile).bytes)],
          ["save it", worded(`npm run troika -- proof ${task.task_id} --out result.bin`)],
        ]
      : [
          ["circuit", task.circuit],
          ...(task.merkle_root === undefined ? [] : [["merkle_root", task.merkle_root] as const]),
          ["public_inputs", `[${inputs}]`],
          ["proof", `GET /api/v1/tasks/${task.task_id}/proof`],
        ];
  return rows.map(([name, value]) => `        ${name.padEnd(14)}${value}`).join("\n");
}

/** Without a majority, a call is repeated only as long as its last answer arrives within the time that the user wants to wait. */
function patientClient(options: Target & { readonly timeout_ms: number }, stateRoot: string): Client {
  return clientFor(options, stateRoot, Math.min(RETRY_FOR_MS, Math.max(0, options.timeout_ms - ANSWER_MS)));
}

/** For a registered circuit, the file can hold the input alone, as circom's own tools take it. */
async function submissionOf(
  client: Client,
  circuit: string,
  given: object,
  upload: (() => Promise<object>) | undefined,
): Promise<object> {
  const { source } = await orProblem("The circuit cannot be read", client.circuits.get(circuit));
  if (upload === undefined) return source === "built-in" ? given : registeredSubmission(given);
  if (source === "built-in")
    throw new UsageProblem(`--file is only for registered circuits, and ${circuit} is built in.`);
  const submission: { readonly input: object; readonly files?: object } = registeredSubmission(given);
  return { ...submission, files: { ...submission.files, ...(await upload()) } };
}

export async function submit(stateRoot: string, options: SubmitOptions): Promise<void> {
  const { circuit, file, json, wait } = options;
  const given = readInput(options.input);
  const client = patientClient(options, stateRoot);
  const body = await submissionOf(
    client,
    circuit,
    given,
    file && (() => uploadAll(clientFor(options, stateRoot), file)),
  );
  const submission = await orProblem(
    "The task was not accepted",
    client.tasks.submit(circuit, options.requires ? { ...body, requires: options.requires } : body),
  );
  if (!wait) {
    if (json) printJson(submission);
    else console.log(`${submission.task_id}  ${submission.status}`);
    return;
  }
  if (!json) {
    const known = submission.status === "cached" ? " (already submitted, with the same content)" : "";
    console.log(`         accepted    task ${submission.task_id}${known}`);
  }
  await follow(client, { ...options, task_id: submission.task_id });
}

function addLabels(text: string, before: Labels = {}): Labels {
  const labels = text.split(",").map((label) => {
    const [, name, value] = /^([^=]+?)\s*=\s*(.*)$/.exec(label.trim()) ?? [];
    if (name === undefined) throw new UsageProblem("--requires must be labels like size=large,gpu=yes.");
    return [name, value];
  });
  return { ...before, ...Object.fromEntries(labels) };
}

type WaitFlags = TargetFlags & { readonly timeout: number };

export function submitCommand(command: Command): void {
  withTimeout(withTarget(command))
    .description("submit a task and wait for its proof")
    .argument("<circuit>", "name of the circuit")
    .argument("[input]", "JSON, @file, or - for standard input; can be left out with --file")
    .option("--file <name=path>", "upload a file for the task; can be repeated", namedPath)
    .option("--requires <labels>", "only for workers with these labels, like size=large,gpu=yes", addLabels)
    .option("--no-wait", "do not wait for the proof")
    .action(
      (
        circuit: string,
        input: string | undefined,
        flags: WaitFlags & { readonly file?: NamedPaths; readonly wait: boolean },
      ) =>
        submit(stateRootOf(flags), {
          ...flags,
          circuit,
          input: required(input ?? (flags.file && "{}"), "input"),
          timeout_ms: flags.timeout * 1_000,
        }),
    );
}

export function watchCommand(command: Command): void {
  withTimeout(withTarget(command))
    .description("wait for the proof of a task")
    .argument("<task>", "id of the task")
    .action((task_id: string, flags: WaitFlags) => {
      const options = { ...flags, task_id, timeout_ms: flags.timeout * 1_000 };
      return follow(patientClient(options, stateRootOf(flags)), options);
    });
}

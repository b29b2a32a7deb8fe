/** Turns a command's outcome into an error for its attempt, and collects its peak memory usage and output. */

import { type Measured, ProverError } from "../failures/prover-error.ts";
import type { CommandOutcome } from "../subprocess/run-command.ts";
import type { FailedOutputs } from "./failed-outputs.ts";
import type { Command } from "./provers-file.ts";
import { startFailureMessage } from "./startable.ts";

const INPUT_HAS_NO_PROOF = 65;

export function timeLimitText(maxRuntimeMs: number, loadAllowanceMs: number): string {
  const load = loadAllowanceMs > 0 ? ` plus ${loadAllowanceMs / 1_000} s (load_s)` : "";
  return `${maxRuntimeMs / 1_000} s (max_runtime_ms)${load}`;
}

/**
 * Returns the error for a failed command, or undefined if it succeeded. If the task would be blamed, we also
 * check a long-running program's stderr for signs of a machine fault. That can shift the blame, but never
 * changes the message.
 */
export function failureOf(
  ended: CommandOutcome,
  command: Command,
  limit: string,
  field = "run",
): ProverError | undefined {
  const failure = statedFailureOf(ended, command, limit, field);
  if (failure?.fault !== "task") return failure;
  const judged = (ended.privateStderr ?? []).map(
    (words) => new ProverError(failure.code, failure.message, { output: words }),
  );
  return judged.find(({ fault }) => fault === "machine") ?? failure;
}

function statedFailureOf(
  ended: CommandOutcome,
  { run, disk_gb }: Command,
  limit: string,
  field: string,
): ProverError | undefined {
  const { code, signal, reason, stopped, stderr } = ended;
  if (reason !== undefined)
    return new ProverError("not-started", startFailureMessage(run[0] ?? "", reason, field), {
      output: reason,
    });
  if (stopped === "timed-out")
    return new ProverError("timed-out", `The time limit of ${limit} was reached. ${stderr}`);
  if (stopped === "disk-limit") {
    return new ProverError("disk-limit", `The command wrote more than ${disk_gb} GB ("disk_gb"). ${stderr}`, {
      output: stderr,
    });
  }
  if (signal !== null)
    return new ProverError(`killed-${signal}`, stderr || `The command was killed by ${signal}.`, {
      output: stderr,
    });
  if (code === 0) return undefined;
  const message = stderr || `The command exited with code ${code}, and wrote nothing to stderr.`;
  return new ProverError(code === INPUT_HAS_NO_PROOF ? "invalid-input" : `exit-${code ?? 1}`, message, {
    output: stderr,
  });
}

/** The outcome of one of an attempt's commands. `field` is that command's key in the provers file. */
export type StepOutcome = CommandOutcome & { readonly field: "witness" | "run" | "check" };

/**
 * Returns the peak memory usage of an attempt's commands, and optionally saves their output. Both can reveal
 * something about the input, so they are normally withheld if `isSecret` is set.
 *
 * @param failedOutputs Where to save the output. Pass it only for a failed attempt.
 */
export async function measurementsOf(
  ends: readonly StepOutcome[],
  isSecret: boolean,
  failedOutputs: FailedOutputs | undefined,
): Promise<Measured> {
  const peak = Math.max(0, ...ends.map(({ peak_memory_bytes = 0 }) => peak_memory_bytes));
  const keeps = failedOutputs !== undefined && (!isSecret || failedOutputs.keeps_sealed);
  const text =
    keeps &&
    ends
      .map(({ field, transcript }, nth) => (nth === 0 ? "" : `\n==== ${field} ====\n`) + transcript)
      .join("");
  return {
    peak_memory_bytes: isSecret || peak === 0 ? undefined : peak,
    output_file: text ? await failedOutputs?.keep(text) : undefined,
  };
}

/** What the end of a command means for its attempt, and what the pool keeps of the run. */

import { type Measured, ProverError } from "../failures/prover-error.ts";
import type { FailedOutputs } from "./failed-outputs.ts";
import type { Command } from "./provers-file.ts";
import type { CommandEnded } from "../subprocess/run-command.ts";
import { notStarted } from "./startable.ts";

const INPUT_HAS_NO_PROOF = 65;

export function timeLimitText(max_runtime_ms: number, load_allowance_ms: number): string {
  const load = load_allowance_ms > 0 ? ` plus ${load_allowance_ms / 1_000} s (load_s)` : "";
  return `${max_runtime_ms / 1_000} s (max_runtime_ms)${load}`;
}

/** A resident program's stderr can blame the machine for a failure of unknown cause. The message stays that of the answer. */
export function failureOf(
  ended: CommandEnded,
  command: Command,
  limit: string,
  field = "run",
): ProverError | undefined {
  const failure = statedFailureOf(ended, command, limit, field);
  if (failure?.fault !== "task") return failure;
  const judged = (ended.private_words ?? []).map(
    (words) => new ProverError(failure.code, failure.message, { output: words }),
  );
  return judged.find(({ fault }) => fault === "machine") ?? failure;
}

function statedFailureOf(
  ended: CommandEnded,
  { run, disk_gb }: Command,
  limit: string,
  field: string,
): ProverError | undefined {
  const { code, signal, reason, stopped, stderr } = ended;
  if (reason !== undefined)
    return new ProverError("not-started", notStarted(run[0] ?? "", reason, field), { output: reason });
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

/** The end of one of an attempt's commands. `field` names that command in the provers file. */
export type StepEnded = CommandEnded & { readonly field: "witness" | "run" | "check" };

/**
 * The memory that a proof takes can depend on its input, so it is withheld like the output.
 * @param failed_outputs keeps the output. Pass it only for an attempt that has failed
 */
export async function measurementsOf(
  ends: readonly StepEnded[],
  is_secret: boolean,
  failed_outputs: FailedOutputs | undefined,
): Promise<Measured> {
  const peak = Math.max(0, ...ends.map(({ peak_memory_bytes = 0 }) => peak_memory_bytes));
  const keeps = failed_outputs !== undefined && (!is_secret || failed_outputs.keeps_sealed);
  const text =
    keeps &&
    ends
      .map(({ field, transcript }, nth) => (nth === 0 ? "" : `\n==== ${field} ====\n`) + transcript)
      .join("");
  return {
    peak_memory_bytes: is_secret || peak === 0 ? undefined : peak,
    output_file: text ? await failed_outputs?.keep(text) : undefined,
  };
}

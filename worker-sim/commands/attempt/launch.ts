/** Builds the arguments, environment and limits of an attempt's commands. */
import type { Launch, Limits } from "../../subprocess/run-command.ts";
import { expandPlaceholders } from "../placeholders.ts";
import type { CommandContext } from "./context.ts";
import { pathsOf, placeholderValues } from "./paths.ts";
import type { PreparedAttempt } from "./prepare.ts";

/** Returns the current time limit, which an operator can raise during the attempt. */
export function timeLimitMs({ job, turn }: PreparedAttempt): number {
  return (turn ? turn.limit() : job.max_runtime_ms) ?? Infinity;
}

export function limitsOf(attempt: PreparedAttempt): Limits & { readonly directory: string } {
  const { command, directory, inputBytes, signal } = attempt;
  return {
    directory,
    disk_bytes_max: command.disk_gb * 1e9 + inputBytes,
    runtimeLimit: () => timeLimitMs(attempt),
    signal,
  };
}

/** @param devices The GPUs that the command may use. */
export function launchOf(
  { env, spectator }: CommandContext,
  attempt: PreparedAttempt,
  [program = "", ...args]: readonly string[],
  devices: string | undefined,
): Omit<Launch, "directory"> {
  const values = placeholderValues(attempt, pathsOf(attempt));
  return {
    run: [expandPlaceholders(program, values), ...args.map((arg) => expandPlaceholders(arg, values))],
    grace_ms: attempt.command.grace_s * 1_000,
    spectator,
    env: {
      ...env,
      TROIKA_CIRCUIT: attempt.job.circuit,
      ...(devices === undefined ? {} : { CUDA_VISIBLE_DEVICES: devices }),
    },
  };
}

/**
 * Returns the launch options for a one-shot command. The process handles only this attempt, so we pass the
 * task ID and attempt number in its environment.
 */
export function oneShotOf(...[context, attempt, ...rest]: Parameters<typeof launchOf>): Launch & Limits {
  const { task_id, attempt: number = 1 } = attempt.job;
  const launch = launchOf(context, attempt, ...rest);
  const env = { ...launch.env, TROIKA_TASK_ID: task_id, TROIKA_ATTEMPT: String(number) };
  return { ...launch, ...limitsOf(attempt), env };
}

/**
 * Like `oneShotOf`, for a `witness` or `check` command. Only a proof holds a GPU's lock, so if the entry lists
 * GPUs, we hide all GPUs from such a command. Otherwise it could use one while another pool proves on it.
 */
export function outsideSlot(
  context: CommandContext,
  attempt: PreparedAttempt,
  commandLine: readonly string[],
): Launch & Limits {
  return oneShotOf(context, attempt, commandLine, attempt.command.gpus && "");
}

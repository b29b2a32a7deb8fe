/** Decides what it means for a command if its output can't be written. */
import type { Command, OptionValues } from "commander";
import { Problem } from "../../process/problem.ts";
import { describeLoss } from "../terminal/lost-output.ts";

/**
 * - `logs`: the output is a server's log, and the server runs without it.
 * - `reads`: the command changes nothing, so its reader may stop early, as `head` does. It still runs to its
 *   end, because its exit code may be a verdict.
 * - `streams`: like `reads`, but the command may never end, so it must be stopped.
 * - `changes`: the command finishes its work, and then fails.
 */
export type OutputPolicy = "logs" | "reads" | "streams" | "changes";

/** Chooses a policy once the command's arguments have been parsed. */
type Chooser = (flags: OptionValues, args: readonly string[]) => OutputPolicy;

const declared = new WeakMap<Command, OutputPolicy | Chooser>();

/** Declares a command's policy. The default is `changes`, or `reads` for a dry run. */
export function withOutputPolicy(command: Command, policy: OutputPolicy | Chooser): Command {
  declared.set(command, policy);
  return command;
}

/** Returns the policy for a command whose arguments have been parsed. */
export function outputPolicyOf(command: Command): OutputPolicy {
  const flags = command.opts();
  const policy = declared.get(command) ?? (flags.dryRun ? "reads" : "changes");
  return typeof policy === "function" ? policy(flags, command.args) : policy;
}

/** Returns the error that a command reports for its lost output, if it should report one. */
export function lossProblem(policy: OutputPolicy, loss: NodeJS.ErrnoException): Problem | undefined {
  if (policy === "changes")
    return new Problem(`The command finished, but its output couldn't be written: ${describeLoss(loss)}.`);
  if (policy === "logs" || loss.code === "EPIPE") return undefined;
  return new Problem(`The output couldn't be written: ${describeLoss(loss)}.`);
}

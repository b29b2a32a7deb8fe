/** Decides what it means for a command if its output can't be written. */
import type { Command } from "commander";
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

function nameOf(command: Command): string {
  return command.parent?.parent ? `${nameOf(command.parent)} ${command.name()}` : command.name();
}

/** Returns the policy for a command whose arguments have been parsed. Unlisted commands count as changes. */
export function outputPolicyOf(command: Command): OutputPolicy {
  const flags = command.opts();
  switch (nameOf(command)) {
    case "serve":
      return "logs";
    case "start":
      return command.args.length === 0 ? "logs" : "changes";
    case "pool":
    case "troika-pool":
      return flags.try === undefined && flags.install === undefined ? "logs" : "changes";
    case "events":
    case "logs":
      return "streams";
    case "circuits":
    case "circuits show":
    case "cluster":
    case "files":
    case "operations":
    case "operations show":
    case "status":
    case "tasks":
    case "workers":
      return "reads";
    case "proof":
    case "watch":
      return flags.out === undefined ? "reads" : "changes";
    default:
      return flags.list || flags.verify || flags.dryRun ? "reads" : "changes";
  }
}

/** Returns the error that a command reports for its lost output, if it should report one. */
export function lossProblem(policy: OutputPolicy, loss: NodeJS.ErrnoException): Problem | undefined {
  if (policy === "changes")
    return new Problem(`The command finished, but its output couldn't be written: ${describeLoss(loss)}.`);
  if (policy === "logs" || loss.code === "EPIPE") return undefined;
  return new Problem(`The output couldn't be written: ${describeLoss(loss)}.`);
}

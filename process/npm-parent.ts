/**
 * Detects that the npm process which started this script has ended. npm runs scripts in a shell, which does not forward signals.
 * So without this check, the script would continue after npm was ended.
 */
import { basename } from "node:path";
import { listOf, statOf } from "./proc.ts";

const RUNNERS = /npm|npx|yarn|pnpm|bun/;
/** Matches a script that runs Troika itself, and not through a program that detaches it. */
const RUNS_TROIKA =
  /(?:^|&&|;)\s*(?:(?:\w+=\S*|exec|node)\s+)*["']?(?:\S*\/)?troika(?:-pool|\.js)?["']?(?:\s|$)/;
/** With a single `&`, the script means its command to outlive it. */
const IN_BACKGROUND = /(?<![&>])&(?![&>])/;

const parentOf = (pid: number): number | undefined => statOf(pid)?.parent;
const commandOf = (pid: number): readonly string[] => listOf(pid, "cmdline");

/** The parent processes up to npm. On systems other than Linux, only the parent. */
function ancestry(): readonly (number | undefined)[] {
  // With a private Node, the parent is the same command on the system's Node (select-node.js).
  const parent = process.channel === undefined ? process.ppid : (parentOf(process.ppid) ?? process.ppid);
  return commandOf(parent)[1] === "-c" ? [parent, parentOf(parent)] : [parent];
}

/** Whether npm may have a signal that it has yet to forward. Once it is asleep, it has none. Always false outside Linux. */
export function npmMayHoldSignal(): boolean {
  const [parent = 0] = ancestry();
  const [program = "", script = ""] = commandOf(parent).join(" ").split(" ");
  const is_npm = RUNNERS.test(basename(program)) || RUNNERS.test(basename(script));
  if (!is_npm || process.env.npm_lifecycle_event === undefined) return false;
  // With a private Node, the signal passes through both processes, in this order.
  return [parent, process.ppid].map(statOf).some((stat) => stat?.busy || stat?.suspended);
}

/** Returns a function that says whether npm has ended. Undefined unless npm runs the script `name`, or one that waits for Troika. */
export function npmWatch(name: string | undefined): (() => boolean) | undefined {
  const { npm_lifecycle_event: event, npm_lifecycle_script: script = "" } = process.env;
  const waits = RUNS_TROIKA.test(script) && !IN_BACKGROUND.test(script);
  if (event === undefined || (event !== name && !waits)) return undefined;
  const first = ancestry();
  const top = first.at(-1);
  // npm had ended before, so the parent is the init process. In a container, npm itself may be process 1.
  const orphaned = top === 1 && !RUNNERS.test(commandOf(1).join(" "));
  return () => {
    if (orphaned) return true;
    const now = ancestry();
    return now.length !== first.length || now.some((pid, index) => pid !== first[index]);
  };
}

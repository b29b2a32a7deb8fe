/**
 * Detects that the npm process which started this script has ended. npm runs scripts in a shell, which does not forward signals.
 * So without this check, the script would continue after npm was ended.
 */
import { listOf, statOf } from "../../process/proc.ts";

const RUNNERS = /npm|npx|yarn|pnpm|bun/;

const parentOf = (pid: number): number | undefined => statOf(pid)?.parent;
const commandOf = (pid: number): readonly string[] => listOf(pid, "cmdline");

/** The parent processes up to npm. On systems other than Linux, only the parent. */
function ancestry(): readonly (number | undefined)[] {
  // With a private Node, the parent is the same command on the system's Node (select-node.js).
  const parent = process.channel === undefined ? process.ppid : (parentOf(process.ppid) ?? process.ppid);
  return commandOf(parent)[1] === "-c" ? [parent, parentOf(parent)] : [parent];
}

/** Returns a function that says whether npm has ended. Undefined if npm did not start this process as the script `name` or as `npx troika`. */
export function npmWatch(name: string): (() => boolean) | undefined {
  const { npm_lifecycle_event: event, npm_lifecycle_script: script = "" } = process.env;
  if (event !== name && !(event === "npx" && /^\W?troika\W?$/.test(script))) return undefined;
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

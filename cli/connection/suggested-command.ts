import { commandLine } from "../../process/installation.ts";
import { shellWord } from "../../src/util/shell.ts";
import type { Target } from "./target.ts";

export type ChosenCluster = Partial<Pick<Target, "url" | "state" | "replicas">>;

/**
 * Formats a command to suggest, repeating the flags with which the user selected the cluster.
 * @param words The command's arguments, with any untrusted text already quoted by `shellWord`.
 */
export function suggestedCommand(words: string, cluster: ChosenCluster): string {
  const flags = (["url", "state", "replicas"] as const).flatMap((flag) => {
    const value = cluster[flag];
    return value === undefined ? [] : `--${flag} ${shellWord(String(value))}`;
  });
  return [commandLine(words), ...flags].join(" ");
}

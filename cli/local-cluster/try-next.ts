/** Example commands that are shown when the cluster is ready. */
import { commandLine } from "../../process/installation.ts";
import { shellWord } from "../../src/util/shell.ts";
import { type Layout, memberUrl, routerUrl } from "./layout.ts";

const COLUMNS = 80;
const COMMAND_COLUMN = 22;
const CONTINUED = " \\";
const INPUT = `'{"leaves":["0x2a"]}'`;

/**
 * Formats a labeled command. If it doesn't fit in a standard terminal, it continues on the next line after a
 * backslash, so that it can still be pasted into a shell.
 *
 * @param parts The rest of the command, split wherever a line may break. Empty parts are ignored.
 */
function suggestion(label: string, command: string, ...parts: readonly string[]): string {
  const lines: string[] = [];
  let line = `  ${label}`.padEnd(COMMAND_COLUMN) + command;
  for (const part of parts.filter((text) => text !== "")) {
    if (`${line} ${part}${CONTINUED}`.length <= COLUMNS) line += ` ${part}`;
    else {
      lines.push(line + CONTINUED);
      line = " ".repeat(COMMAND_COLUMN + 2) + part;
    }
  }
  return [...lines, line].join("\n");
}

/**
 * Formats the example commands.
 * @param choice The flags that select this cluster, or an empty string for the default state directory.
 */
export function tryNext(layout: Layout, certificateFile: string | undefined, choice: string): string {
  const trust = certificateFile === undefined ? [] : ["--cacert", shellWord(certificateFile)];
  const curl = (label: string, ...parts: readonly string[]): string =>
    suggestion(label, "curl -s", ...trust, ...parts);
  const troika = (label: string, words: string, ...parts: readonly string[]): string =>
    suggestion(label, commandLine(words), ...parts, choice.trim());
  const router = routerUrl(layout);
  const last = layout.members.at(-1);
  return `
Try next, in another terminal:

${suggestion("open the dashboard", `${router}/dashboard`)}
${troika("submit a task", "submit merkle", INPUT)}
${curl("or with curl", `${router}/api/v1/tasks/merkle`, `-d ${INPUT}`)}
${curl("show the task", `${router}/api/v1/tasks/<task_id>`)}
${curl("find the leader", ...layout.members.map(({ port }) => `${memberUrl(layout, port)}/health`))}
${troika("stop a replica", `stop ${last?.name}`)}
${troika("show the replicas", "status")}
${troika("start it again", `start ${last?.name}`)}
${troika("follow its log", `logs ${last?.name} -f`)}

Ctrl-C stops the cluster.
Its data is kept in ${layout.directory}.
`;
}

/** Example commands that are shown when the cluster is ready. */
import { commandLine } from "../../process/installation.ts";
import { shellWord } from "../terminal/output.ts";
import { type Layout, memberUrl, routerUrl } from "./layout.ts";
import { SAMPLE_LEAVES } from "./sample.ts";

/**
 * Formats the example commands.
 * @param choice The flags that select this cluster, or an empty string for the default state directory.
 */
export function tryNext(layout: Layout, certificateFile: string | undefined, choice: string): string {
  const curl = certificateFile === undefined ? "curl -s" : `curl -s --cacert ${shellWord(certificateFile)}`;
  const router = routerUrl(layout);
  const body = JSON.stringify({ leaves: [...SAMPLE_LEAVES].reverse(), leaf_index: 1 });
  const ports = layout.members.map(({ port }) => port);
  const health = ports.map((port) => `${memberUrl(layout, port)}/health`).join(" ");
  const last = layout.members.at(-1);
  return `
Try next, in another terminal:

  open the dashboard  ${router}/dashboard
  submit a task       ${commandLine(`submit merkle '${body}'${choice}`)}
  or with curl        ${curl} -X POST ${router}/api/v1/tasks/merkle -d '${body}'
  show the task       ${curl} ${router}/api/v1/tasks/<task_id>
  find the leader     ${curl} ${health}
  stop a replica      ${commandLine(`stop ${last?.name}${choice}`)}
  show the replicas   ${commandLine(`status${choice}`)}
  start it again      ${commandLine(`start ${last?.name}${choice}`)}
  follow its log      ${commandLine(`logs ${last?.name} -f${choice}`)}

Ctrl-C stops the cluster. Its data is kept in ${layout.directory}.
`;
}

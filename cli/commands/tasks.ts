/** `tasks`: shows the newest tasks, or one with its attempts. */

import type { Command } from "commander";
import { fillPage } from "../../src/client/task-list.ts";
import { integerFlag, TARGET_FLAGS, type TargetFlags, withTarget } from "../connection/flags.ts";
import { termsOf, withModes } from "../connection/modes.ts";
import { clientFor } from "../connection/target.ts";
import { type FilterFlags, filterOf, filterOptions, warnOfUnknownCircuit } from "../tasks/filter-flags.ts";
import { resolveTaskId, TASK_ARGUMENT } from "../tasks/task-id.ts";
import { pipedTasks, printTasks } from "../tasks/task-list.ts";
import { relativesOf } from "../tasks/task-tree.ts";
import { printTask } from "../tasks/task-view.ts";
import { printJson } from "../terminal/output.ts";
import { withOutputPolicy } from "./output-policy.ts";

const LIMIT = 20;
const LIMIT_MAX = 500;

interface TasksFlags extends TargetFlags, FilterFlags {
  readonly id?: string;
  readonly unmatched: boolean;
  readonly limit: number;
}

async function showTask(id: string, flags: TargetFlags): Promise<void> {
  const client = clientFor(flags);
  const taskId = await resolveTaskId(client, id);
  const [task, attempts, relatives] = await Promise.all([
    client.tasks.get(taskId),
    client.tasks.attempts(taskId),
    relativesOf(client, taskId),
  ]);
  const { parents = [], children = [] } = relatives ?? {};
  const family = parents.length + children.length === 0 ? {} : { parents, children };
  if (flags.json) return printJson({ ...task, attempts: attempts.items, ...family });
  await printTask(client, { task, attempts: attempts.items, relatives }, flags);
}

async function showTasks(flags: TasksFlags): Promise<void> {
  const { json, circuit, id, unmatched, limit } = flags;
  const client = clientFor(flags);
  const conditions = Object.entries({ ...filterOf(flags), id, unmatched }).filter(([, value]) => value);
  const filter = { limit, ...Object.fromEntries(conditions) };
  const first = await client.tasks.list(filter);
  const page = await fillPage(first, filter.limit, (rest) => client.tasks.list({ ...filter, ...rest }));
  if (page.items.length === 0) await warnOfUnknownCircuit(client, circuit);
  if (json) return printJson(page);
  const advice =
    limit < LIMIT_MAX
      ? "Increase --limit, or filter them with --status."
      : "Filter them with --status, or list older ones with --created-before.";
  const more = page.next_cursor === undefined ? "" : `There are more tasks. ${advice}`;
  if (process.stdout.isTTY) return printTasks(page.items, more, flags);
  console.log(pipedTasks(page.items));
  if (more !== "") console.log(more);
}

export function tasksCommand(command: Command): void {
  withOutputPolicy(command, "reads");
  withModes(command, TARGET_FLAGS, [
    { when: ["<task>"], takes: [] },
    { when: [], takes: [...termsOf(filterOptions()), "--id", "--unmatched", "--limit"] },
  ]);
  withTarget(command).argument("[task]", TASK_ARGUMENT);
  for (const option of filterOptions()) command.addOption(option);
  command
    .option("--id <part>", "only tasks that match this partial or short ID")
    .option("--unmatched", "only waiting tasks whose requirements no worker meets")
    .option("--limit <n>", "maximum number of tasks to show", integerFlag("limit", 1, LIMIT_MAX), LIMIT)
    .action((id: string | undefined, flags: TasksFlags) =>
      id === undefined ? showTasks(flags) : showTask(id, flags),
    );
}

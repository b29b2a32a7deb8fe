/** `tasks`: shows the newest tasks, or one with its attempts. */
import { type Command, Option } from "commander";
import { taskStatuses } from "../../src/api/constants.ts";
import { type TargetFlags, wholeNumber, withTarget } from "../flags.ts";
import { printJson, short, table } from "./output.ts";
import { clientFor, orProblem } from "./target.ts";

/** `tasks TASK_ID` shows the whole error. */
const ERROR_LENGTH_MAX = 100;
const LIMIT = 20;
const LIMIT_MAX = 500;

interface TasksFlags extends TargetFlags {
  readonly status?: string;
  readonly circuit?: string;
  readonly worker?: string;
  readonly limit: number;
}

async function showTasks(task_id: string | undefined, flags: TasksFlags): Promise<void> {
  const { json, status, circuit, worker, limit } = flags;
  const client = clientFor(flags);
  if (task_id !== undefined) {
    const [task, attempts] = await orProblem(
      `Task ${task_id} cannot be shown`,
      Promise.all([client.tasks.get(task_id), client.tasks.attempts(task_id)]),
    );
    if (json) return printJson({ ...task, attempts: attempts.items });
    const fields = Object.entries(task).filter(([name]) => name !== "success" && name !== "request_id");
    console.log(
      table(
        fields.map(([name, value]) => [
          name,
          typeof value === "object" ? JSON.stringify(value) : String(value),
        ]),
      ),
    );
    if (attempts.items.length === 0) return;
    console.log();
    console.log(
      table([
        ["ATTEMPT", "WORKER", "GRANTED", "ENDED", "OUTCOME", "ERROR"],
        ...attempts.items.map((each) => [
          String(each.attempt),
          each.worker_id,
          each.granted_at,
          each.ended_at ?? "",
          each.outcome ?? "running",
          each.error ?? "",
        ]),
      ]),
    );
    return;
  }
  const filter = {
    limit,
    ...(status && { status }),
    ...(circuit && { circuit }),
    ...(worker && { worker_id: worker }),
  };
  const page = await orProblem("The tasks cannot be listed", client.tasks.list(filter));
  if (json) return printJson(page);
  const failed = page.items.some(({ error }) => error !== undefined);
  console.log(
    table([
      ["TASK", "STATUS", "CIRCUIT", "WORKER", "CREATED", "COMPLETED", ...(failed ? ["ERROR"] : [])],
      ...page.items.map((task) => [
        task.task_id,
        task.status,
        task.circuit,
        task.worker_id ?? "",
        task.created_at,
        task.completed_at ?? "",
        short((task.error ?? "").replaceAll(/\s+/g, " "), ERROR_LENGTH_MAX),
      ]),
    ]),
  );
  if (page.next_cursor !== undefined)
    console.log("There are more tasks: increase --limit, or filter them with --status.");
}

export function tasksCommand(command: Command): void {
  withTarget(command)
    .description("show the newest tasks, or one task with its attempts")
    .argument("[task]", "id of a task")
    .addOption(new Option("--status <status>", "only tasks with this status").choices(taskStatuses))
    .option("--circuit <name>", "only tasks of this circuit")
    .option("--worker <id>", "only tasks of this worker")
    .option("--limit <n>", "how many at most", wholeNumber("limit", 1, LIMIT_MAX), LIMIT)
    .action(showTasks);
}

/** `tasks`, `workers`, `cluster` and `events`: shows data of the coordinator as tables or JSON. */
import type { Health } from "../../src/api/cluster.ts";
import type { ClusterView } from "../../src/api/members.ts";
import { type Client, ClientError, type TaskFilter } from "../../src/client/index.ts";
import { printJson, short, table, workerTable } from "./output.ts";
import { roleOf } from "./replica-role.ts";
import { clientFor, orProblem, type Target } from "./target.ts";

const EVENTS_PAGE = 1_000;
/** `tasks TASK_ID` shows the whole error. */
const ERROR_LENGTH_MAX = 100;

export interface TasksOptions extends Target {
  readonly task_id: string | undefined;
  readonly filter: Pick<TaskFilter, "status" | "circuit" | "worker_id" | "limit">;
  readonly json: boolean;
}

async function showTasks(
  stateRoot: string,
  { task_id, filter, json, ...target }: TasksOptions,
): Promise<void> {
  const client = clientFor(target, stateRoot);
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

async function showWorkers(
  stateRoot: string,
  { worker_id, json, ...target }: Target & { readonly worker_id: string | undefined; readonly json: boolean },
): Promise<void> {
  const client = clientFor(target, stateRoot);
  const items =
    worker_id === undefined
      ? (await orProblem("The workers cannot be listed", client.workers.list({ limit: 500 }))).items
      : [await orProblem(`Worker ${worker_id} cannot be shown`, client.workers.get(worker_id))];
  if (json) return printJson(worker_id === undefined ? { items } : items[0]);
  console.log(workerTable(items));
}

type View =
  | { readonly name: string; readonly health: Health }
  | { readonly name: string; readonly trouble: string };

const TROUBLE: Readonly<Record<string, string>> = {
  "replica-stopped": "stopped",
  "replica-unreachable": "does not answer",
};

async function viewOf(client: Client, name: string): Promise<View> {
  try {
    return { name, health: await client.health(name) };
  } catch (error) {
    if (!(error instanceof ClientError) || error.code === "unreachable") throw error;
    return { name, trouble: TROUBLE[error.code] ?? error.message };
  }
}

/** The health of the cluster is that of its leader. An operator who stops one replica after the other must know of the others. */
function summaryOf({ status, reason }: Health, { degraded }: ClusterView, views: readonly View[]): string {
  if (typeof reason === "string") return `${status}: ${reason}`;
  if (status !== "healthy") return status;
  const others = views.filter((view) => !("health" in view) || view.health.status !== "healthy");
  if (others.length === 0)
    return degraded === undefined ? status : `degraded: no further replica may fail, because ${degraded}`;
  const names = others.map(({ name }) => name).join(", ");
  return `degraded: the cluster accepts writes, but ${names} ${others.length === 1 ? "is" : "are"} not healthy`;
}

function groupRows({ members }: ClusterView, views: readonly View[]): readonly (readonly string[])[] {
  const healths = views.flatMap((view) => ("health" in view ? [view.health] : []));
  return members.map(({ node_id, role, region, match_index }, at) => {
    const view = views[at];
    const known = [region ?? "", match_index === null ? "" : String(match_index)];
    if (view === undefined || !("health" in view)) return [node_id, view?.trouble ?? role, "", "", ...known];
    const { raft, status } = view.health;
    // The new replica of this name answers. The old one is a member until the new one is promoted.
    const isReplaced = role !== "learner" && raft.role === "learner";
    if (isReplaced) return [node_id, "being replaced", "", "", ...known];
    const shown = role === "learner" ? role : roleOf(view.health, healths);
    return [node_id, shown, String(raft.term), status, ...known];
  });
}

/** Those that remain now. What the group tolerates when all replicas run is no help while one does not. */
function toleranceLine({ voters, quorum, failure_tolerance, failures_tolerated_now }: ClusterView): string {
  const tolerated = Math.max(0, failures_tolerated_now ?? failure_tolerance ?? 0);
  return `${voters} voters, quorum ${quorum}, tolerates ${tolerated === 0 ? "no" : tolerated} ${tolerated === 1 ? "failure" : "failures"}${tolerated < (failure_tolerance ?? 0) ? " now" : ""}`;
}

async function showCluster(
  stateRoot: string,
  { json, ...target }: Target & { readonly json: boolean },
): Promise<void> {
  const client = clientFor(target, stateRoot, 0);
  const what = "The cluster cannot be shown";
  const [health, group] = await orProblem(what, Promise.all([client.health(), client.cluster.get()]));
  const replicas = await orProblem(
    what,
    Promise.all(group.members.map(({ node_id }) => viewOf(client, node_id))),
  );
  if (json) {
    printJson({ health, group, replicas });
    return;
  }
  const { workers, capacity } = health;
  console.log(summaryOf(health, group, replicas));
  if (workers !== undefined && capacity !== undefined) {
    console.log(
      `${workers.active} of ${workers.total} workers active, ${capacity.used} of ${capacity.total} slots in use`,
    );
  }
  if (group.voters !== undefined) console.log(toleranceLine(group));
  for (const warning of group.warnings) console.log(`warning: ${warning}`);
  console.log();
  console.log(
    table([["REPLICA", "ROLE", "TERM", "HEALTH", "REGION", "MATCH"], ...groupRows(group, replicas)]),
  );
}

export interface EventsOptions extends Target {
  readonly after: number;
  readonly follow: boolean;
  /** Include events about the system. Only with `follow`. */
  readonly system: boolean;
  readonly json: boolean;
}

/** Prints one event per line, as it was submitted. */
async function showEvents(
  stateRoot: string,
  { after, follow, system, json, ...target }: EventsOptions,
): Promise<void> {
  const client = clientFor(target, stateRoot);
  const show = (place: string, text: string): void => {
    console.log(json ? text : `${place.padStart(8)}  ${text}`);
  };
  if (follow) {
    const options = { after, ...(system ? { include: "system" as const } : {}) };
    const followed = async (): Promise<void> => {
      for await (const { id = "", text } of client.events.stream(options)) show(id, text);
    };
    await orProblem("The events cannot be followed", followed());
    return;
  }
  for (let seq = after; ; ) {
    const page = client.events.list({ after: seq, limit: EVENTS_PAGE });
    const { events } = await orProblem("The events cannot be read", page);
    for (const event of events) show(String(++seq), JSON.stringify(event));
    if (events.length < EVENTS_PAGE) return;
  }
}

export type ListInvocation =
  | ({ readonly type: "tasks" } & TasksOptions)
  | ({ readonly type: "workers"; readonly worker_id: string | undefined; readonly json: boolean } & Target)
  | ({ readonly type: "cluster"; readonly json: boolean } & Target)
  | ({ readonly type: "events" } & EventsOptions);

export async function showList(stateRoot: string, invocation: ListInvocation): Promise<void> {
  switch (invocation.type) {
    case "tasks":
      return showTasks(stateRoot, invocation);
    case "workers":
      return showWorkers(stateRoot, invocation);
    case "cluster":
      return showCluster(stateRoot, invocation);
    case "events":
      return showEvents(stateRoot, invocation);
  }
}

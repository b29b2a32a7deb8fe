/** The tasks that workers have now. */
import type { TaskView } from "../../../api/tasks.ts";
import { useEveryRefresh, useQuery } from "../../live/query.ts";
import { client } from "../../live/session.ts";
import { count, runningTime } from "../../model/format.ts";
import { PROVING } from "../../model/tasks/phases.ts";
import { href } from "../../routes.ts";
import { Age, Id, Panel } from "../basics.tsx";

const TASKS_SHOWN = 5;
/** The list begins with the newest tasks, and in a busy fleet those are only prefetched. */
const TASKS_READ = 100;

const hasBegun = ({ waiting }: TaskView): boolean => waiting?.for !== "slot" && waiting?.for !== "files";

function Task({ task }: { readonly task: TaskView }) {
  const { task_id, circuit, worker_id, started_at, progress } = task;
  return (
    <li>
      <strong title={`Circuit ${circuit}`}>{circuit}</strong>{" "}
      <Id of={task_id} href={href("tasks", task_id)} />
      <span class="muted">{hasBegun(task) ? <Age of={started_at} words={runningTime} /> : "not begun"}</span>
      {worker_id !== undefined && (
        <small>
          by <a href={href("provers", worker_id)}>{worker_id}</a>
        </small>
      )}
      {progress !== undefined && (
        <progress value={progress} aria-label={`Progress of ${task_id}`}>
          {Math.floor(progress * 100)} %
        </progress>
      )}
    </li>
  );
}

function Tasks() {
  const query = useQuery("being proved", (signal) =>
    client.peek().tasks.list({ status: PROVING, limit: TASKS_READ, consistency: "stale", signal }),
  );
  useEveryRefresh(query, ({ items }) => items.some(({ progress }) => progress !== undefined));
  const { items = [] } = query.answer.value.value ?? {};
  const begun_first = [...items.filter(hasBegun), ...items.filter((task) => !hasBegun(task))];
  return (
    <ul class="being-proved">
      {begun_first.slice(0, TASKS_SHOWN).map((task) => (
        <Task key={task.task_id} task={task} />
      ))}
    </ul>
  );
}

/** This panel is shown even when it is empty, so that the page does not jump when a proof begins or ends. */
export function BeingProved({ number }: { readonly number: number }) {
  return (
    <Panel
      title="Being proved"
      aside={
        number > TASKS_SHOWN && (
          <a href={href("tasks", undefined, { status: PROVING })}>All {count(number)}</a>
        )
      }
    >
      {number === 0 ? <p class="nothing">Nothing at the moment.</p> : <Tasks />}
    </Panel>
  );
}

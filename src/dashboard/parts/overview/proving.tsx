/** Lists the tasks that occupy workers' slots, consistent with the overview's "Proving" count. */
import { useEffect, useRef } from "preact/hooks";
import { provingSince } from "../../../api/task-times.ts";
import type { TaskView } from "../../../api/tasks.ts";
import { failure } from "../../live/overview.ts";
import { useEveryRefresh, useQuery } from "../../live/query.ts";
import { client } from "../../live/session.ts";
import { readEarly } from "../../live/throttle.ts";
import { count, runningTime } from "../../model/format.ts";
import { inSlots, PROVING } from "../../model/tasks/phases.ts";
import { href } from "../../routes.ts";
import { Age, Panel, TaskLink } from "../basics.tsx";

const TASKS_SHOWN = 5;
/**
 * How many tasks to fetch. We fetch more than we show, because the API returns the newest tasks first, and in
 * a busy fleet those are prefetched tasks that haven't started yet.
 */
const TASKS_READ = 100;

function Task({ task }: { readonly task: TaskView }) {
  const { task_id, circuit, worker_id, progress } = task;
  const since = provingSince(task);
  return (
    <li>
      <strong title={`Circuit ${circuit}`}>{circuit}</strong> <TaskLink of={task} />
      <span class="muted">
        {since === undefined ? "not started" : <Age of={since} words={runningTime} />}
      </span>
      {worker_id !== undefined && (
        <small>
          by <a href={href("provers", worker_id)}>{worker_id}</a>
        </small>
      )}
      {progress !== undefined && (
        <progress value={progress} aria-label={`Progress of ${task_id}`}>
          {Math.floor(progress * 100)}%
        </progress>
      )}
    </li>
  );
}

function Tasks({ shown, workers }: { readonly shown: number; readonly workers: number }) {
  const query = useQuery("being proved", (signal) =>
    client.peek().tasks.list({ status: PROVING, limit: TASKS_READ, consistency: "stale", signal }),
  );
  useEveryRefresh(query, ({ items }) => items.some(({ progress }) => progress !== undefined));
  // If a worker was lost or a slot has become free, a listed task is no longer being proved. So don't wait for
  // this list's turn to be read.
  const before = useRef({ workers, shown });
  useEffect(() => {
    if (workers < before.current.workers || shown < before.current.shown) readEarly(query.reload);
    before.current = { workers, shown };
  }, [workers, shown]);
  const { value, stale, error } = query.answer.value;
  // A cached list is from before the slots were last empty.
  const items = (stale && error === undefined ? undefined : value?.items) ?? [];
  return (
    <ul class="being-proved">
      {inSlots(items, shown).map((task) => (
        <Task key={task.task_id} task={task} />
      ))}
    </ul>
  );
}

/**
 * The "Being proved" panel. It is shown even when empty, so that the layout doesn't shift when a proof starts
 * or finishes.
 *
 * @param workers The number of workers that aren't dead.
 */
export function BeingProved({
  leased,
  busy,
  workers,
}: {
  readonly leased: number;
  readonly busy: number;
  readonly workers: number;
}) {
  const shown = Math.min(busy, TASKS_SHOWN);
  return (
    <Panel
      title="Being proved"
      aside={
        leased > shown && (
          <a href={href("tasks", undefined, { status: PROVING })}>All {count(leased)} assigned</a>
        )
      }
    >
      {shown === 0 ? (
        <p class="muted">
          {failure.value === undefined ? "Nothing right now." : "Unknown until the server responds."}
        </p>
      ) : (
        <Tasks shown={shown} workers={workers} />
      )}
    </Panel>
  );
}

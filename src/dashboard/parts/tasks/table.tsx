import { attemptsUsed } from "../../../api/attempt-text.ts";
import { headline } from "../../../api/headline.ts";
import { isPrefetched, provingTimeMs, shownStatus, waitingTimeMs } from "../../../api/task-times.ts";
import type { TaskView } from "../../../api/tasks.ts";
import { isLeased } from "../../../state-machine/task-status.ts";
import { overview } from "../../live/overview.ts";
import { duration } from "../../model/format.ts";
import { href } from "../../routes.ts";
import { Age, TaskLink } from "../basics.tsx";
import { Labels } from "../labels.tsx";
import { Status } from "../status.tsx";
import { Tags } from "../tags.tsx";

/**
 * How many tags a row shows. We show the last ones, because they include the tag of the most recent run. The
 * task's page lists all tags.
 */
const TAGS_SHOWN = 3;

function waited(task: TaskView): string {
  const waitedMs = waitingTimeMs(task, Date.parse(overview.value?.now ?? ""));
  return Number.isNaN(waitedMs) ? "–" : duration(waitedMs);
}

function proved(task: TaskView): string {
  const provedMs = provingTimeMs(task);
  return provedMs === undefined ? "–" : duration(provedMs);
}

function Row({
  task,
  failed,
  selected,
  select,
}: {
  readonly task: TaskView;
  readonly failed: boolean;
  readonly selected: boolean;
  readonly select: (taskId: string) => void;
}) {
  const { task_id, status, circuit, worker_id, created_at, error, priority, tags = [] } = task;
  return (
    <tr data-task={task_id} class={selected ? "selected" : undefined}>
      <td>
        <input
          type="checkbox"
          aria-label={`Select task ${task.name ?? task_id}`}
          checked={selected}
          onChange={() => select(task_id)}
        />
      </td>
      <td>
        <Status of={shownStatus(task)} />
        {isLeased(status) && isPrefetched(task) && <small>not started</small>}
        {task.verified === false && status === "completed" && <small>not verified</small>}
        {task.paused && <small>circuit paused</small>}
        {task.waiting?.fault && <small>after a fault on {task.waiting.fault.worker_id}</small>}
        {task.waiting?.interruptions && (
          <small>moved back after {task.waiting.interruptions} interruptions</small>
        )}
        {task.waiting?.for === "worker" && <small>no worker</small>}
        {task.waiting?.for === "matching-worker" && <small>no worker matches</small>}
      </td>
      <td>
        <TaskLink of={task} />
      </td>
      <td>
        <span class="task-about">
          {circuit}
          <Tags of={tags.slice(-TAGS_SHOWN)} />
          {tags.length > TAGS_SHOWN && <span class="muted">+{tags.length - TAGS_SHOWN}</span>}
          {priority !== 0 && <span class="muted">priority {priority}</span>}
          {task.requires !== undefined && <Labels of={task.requires} />}
        </span>
      </td>
      <td>{worker_id === undefined ? "–" : <a href={href("provers", worker_id)}>{worker_id}</a>}</td>
      {failed ? (
        <td class="reason" title={error}>
          <span>{headline(error ?? "")}</span>
        </td>
      ) : (
        <>
          <td class="number">{attemptsUsed(task)}</td>
          <td class="number">{waited(task)}</td>
          <td class="number">{proved(task)}</td>
        </>
      )}
      <td class="number">
        <Age of={created_at} />
      </td>
    </tr>
  );
}

export function TaskTable({
  tasks,
  failed,
  selected,
  select,
  selectAll,
}: {
  readonly tasks: readonly TaskView[];
  /** Whether the table lists only failed tasks, in which case it shows errors instead of timings. */
  readonly failed: boolean;
  readonly selected: ReadonlySet<string>;
  readonly select: (taskId: string) => void;
  readonly selectAll: (on: boolean) => void;
}) {
  return (
    <table class="tasks">
      <thead>
        <tr>
          <th>
            <input
              type="checkbox"
              aria-label="Select all tasks that are shown"
              checked={tasks.length > 0 && tasks.every(({ task_id }) => selected.has(task_id))}
              onChange={({ currentTarget }) => selectAll(currentTarget.checked)}
            />
          </th>
          <th>Status</th>
          <th>Task</th>
          <th>Circuit and tags</th>
          <th>Worker</th>
          {failed ? (
            <th>Reason</th>
          ) : (
            <>
              <th class="number">Attempts</th>
              <th class="number">Waited</th>
              <th class="number">Proved in</th>
            </>
          )}
          <th class="number">Created</th>
        </tr>
      </thead>
      <tbody>
        {tasks.map((task) => (
          <Row
            key={task.task_id}
            task={task}
            failed={failed}
            selected={selected.has(task.task_id)}
            select={select}
          />
        ))}
      </tbody>
    </table>
  );
}

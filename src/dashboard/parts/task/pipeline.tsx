/** Draws a diagram of a task's pipeline. */
import { signal, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { taskStatuses } from "../../../api/constants.ts";
import type { Pipeline as Found, PipelineStep } from "../../../api/graphs.ts";
import { shownStatus } from "../../../api/task-times.ts";
import type { TaskView } from "../../../api/tasks.ts";
import { hasEnded, isLeased } from "../../../state-machine/task-status.ts";
import { type QueryState, useEveryRefresh, useQuery } from "../../live/query.ts";
import { client } from "../../live/session.ts";
import { readEarly } from "../../live/throttle.ts";
import { count, plural } from "../../model/format.ts";
import { layoutOf, obstacleOf, type Row } from "../../model/tasks/pipeline.ts";
import { href } from "../../routes.ts";
import { Panel, TaskLink } from "../basics.tsx";
import { Status, statusWord, toneOf } from "../status.tsx";

const wide = matchMedia("(min-width: 1100px)");
const isWide = signal(wide.matches);
wide.addEventListener("change", () => {
  isWide.value = wide.matches;
});

/** Context shared by all steps in the diagram. */
interface Scene {
  readonly current: string;
  readonly cause: string | undefined;
  /** Maps a parent task's ID to the name under which its child receives the result. */
  readonly names: ReadonlyMap<string, string>;
}

function Step({ step, scene }: { readonly step: PipelineStep; readonly scene: Scene }) {
  const { task_id, circuit, status, progress, failed_parent } = step;
  const name = scene.names.get(task_id);
  return (
    <a
      class={`step ${toneOf(status)} ${failed_parent === undefined ? "" : "follows"} ${task_id === scene.cause ? "cause" : ""}`}
      href={href("tasks", task_id)}
      title={`${task_id} (${circuit})`}
      aria-current={task_id === scene.current ? "page" : undefined}
    >
      <strong>{step.name ?? circuit}</strong>
      <small>
        {step.name !== undefined && `${circuit}, `}
        {name} <span>…{task_id.slice(-4)}</span>
      </small>
      <Status of={status} />
      {failed_parent !== undefined && <span class="hidden">because of an ancestor</span>}
      {progress !== undefined && <progress value={progress} aria-label={`Progress of ${task_id}`} />}
    </a>
  );
}

function Counts({ steps }: { readonly steps: readonly PipelineStep[] }) {
  const counts = taskStatuses
    .map((status) => ({ status, tasks: steps.filter((step) => step.status === status).length }))
    .filter(({ tasks }) => tasks > 0);
  return (
    <>
      <div class="shares" aria-hidden="true">
        {counts.map(({ status, tasks }) => (
          <i key={status} class={toneOf(status)} style={{ flexGrow: tasks }} />
        ))}
      </div>
      <p class="counts">
        {counts.map(({ status, tasks }) => (
          <span key={status}>
            {count(tasks)} <Status of={status} />
          </span>
        ))}
      </p>
    </>
  );
}

/**
 * Renders a collapsed row. It still shows the current task, running tasks, and failures that weren't
 * inherited from a parent.
 */
function Folded(props: {
  readonly row: Row;
  readonly steps: readonly PipelineStep[];
  readonly scene: Scene;
}) {
  const { row, steps, scene } = props;
  const unfolded = useSignal(false);
  const [first, last] = row.levels;
  const circuits = [...new Set(steps.map(({ circuit }) => circuit))];
  const notable = new Set([
    ...steps.filter(({ task_id }) => task_id === scene.current || task_id === scene.cause),
    ...steps.filter(({ status }) => isLeased(status)),
    ...steps.filter(({ status, failed_parent }) => toneOf(status) === "failed" && !failed_parent),
  ]);
  const shown = unfolded.value ? steps : [...notable].slice(0, 6);
  return (
    <div class="folded">
      <header>
        <p>
          <strong>{first === last ? `Level ${first}` : `Levels ${first} to ${last}`}:</strong>{" "}
          {plural(steps.length, "task")} of{" "}
          {circuits.length > 3 ? `${circuits.length} circuits` : circuits.join(", ")}
        </p>
        <button
          type="button"
          aria-expanded={unfolded.value}
          onClick={() => (unfolded.value = !unfolded.value)}
        >
          {unfolded.value ? "Collapse" : "Show all"}
        </button>
      </header>
      <Counts steps={steps} />
      {shown.length > 0 && (
        <div class="steps">
          {shown.map((step) => (
            <Step key={step.task_id} step={step} scene={scene} />
          ))}
        </div>
      )}
    </div>
  );
}

function Level({ row, scene }: { readonly row: Row; readonly scene: Scene }) {
  const edges = row.cells.flatMap(({ from, x }) => from.map((top) => `M${top} 0C${top} .6 ${x} .4 ${x} 1`));
  return (
    <li>
      {row.levels[0] > 1 && (
        <svg class="edges" viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
          <path d={edges.join("")} />
        </svg>
      )}
      <div class="cells">
        {row.cells.map(({ key, steps, width }) => (
          <div key={key} class={steps.length === 0 ? "lane" : ""} style={{ width: `${100 * width}%` }}>
            {row.folded
              ? steps.length > 0 && <Folded row={row} steps={steps} scene={scene} />
              : steps.map((step) => <Step key={step.task_id} step={step} scene={scene} />)}
          </div>
        ))}
      </div>
    </li>
  );
}

function FirstCause({ found: { steps, first_cause } }: { readonly found: Found }) {
  const step = steps.find(({ task_id }) => task_id === first_cause?.task_id);
  if (step === undefined) return null;
  const { task_id, circuit, status } = step;
  const remedy = first_cause && obstacleOf(first_cause) ? "" : ". Retrying it reopens them";
  const followers = steps.filter(({ failed_parent }) => failed_parent === task_id).length;
  return (
    <p class="note failed">
      <strong>Root cause:</strong> <TaskLink of={step} /> of {circuit} ended as{" "}
      {statusWord(status).toLowerCase()}
      {followers > 0 && `, and ${plural(followers, "task")} failed with it${remedy}`}.{" "}
      {status !== "cancelled" && <span class="error-text">{first_cause?.error}</span>}
    </p>
  );
}

export function usePipeline({ task_id, status }: TaskView): QueryState<Found> {
  const query = useQuery(`pipeline/${task_id}`, (signal) =>
    client.peek().tasks.pipeline(task_id, { consistency: "stale", signal, retry_for_ms: 0 }),
  );
  useEveryRefresh(query, ({ steps }) => steps.length > 1 && steps.some(({ status }) => isLeased(status)));
  // Finishing or reopening a task changes the other steps too, so don't wait for this query's turn.
  useEffect(() => {
    const { steps = [] } = query.answer.peek().value ?? {};
    const own = steps.find((step) => step.task_id === task_id);
    if (steps.length > 1 && own && hasEnded(own.status) !== hasEnded(status)) readEarly(query.reload);
  }, [status]);
  return query.answer.value;
}

export function Pipeline({ task, found }: { readonly task: TaskView; readonly found: Found | undefined }) {
  if (found === undefined || found.steps.length < 2) return null;
  const { task_id, after = {} } = task;
  const { truncated } = found;
  // The task is read more often than its pipeline, and the diagram must agree with the page's header.
  const steps = found.steps.map((step) =>
    step.task_id === task_id ? { ...step, status: shownStatus(task) } : step,
  );
  const named = [...steps.map((step) => step.after ?? {}), after].flatMap((one) => Object.entries(one));
  const cause = found.first_cause?.task_id;
  const columns = isWide.value ? 8 : 4;
  const scene = { current: task_id, cause, names: new Map(named.map(([name, id]) => [id, name])) };
  const completed = steps.filter(({ status }) => status === "completed").length;
  const aside = `${count(completed)} of ${truncated ? "the nearest " : ""}${count(steps.length)} tasks completed`;
  return (
    <Panel title="Pipeline" name="pipeline" aside={aside}>
      {cause !== task_id && <FirstCause found={found} />}
      <ol>
        {layoutOf(steps, columns, [task_id, cause ?? task_id]).map((row) => (
          <Level key={row.levels[0]} row={row} scene={scene} />
        ))}
      </ol>
    </Panel>
  );
}

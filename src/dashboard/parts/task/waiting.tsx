/** Explains in a single notice why a task is still waiting, and how its last attempt failed. */

import type { TaskView } from "../../../api/tasks.ts";
import { isQueued } from "../../../state-machine/task-status.ts";
import { overview } from "../../live/overview.ts";
import { permissions } from "../../live/permission.ts";
import { count, moment, plural } from "../../model/format.ts";
import { WAITING } from "../../model/tasks/phases.ts";
import { href } from "../../routes.ts";
import { Labels } from "../labels.tsx";
import { Prose } from "../prose.tsx";

interface Props {
  readonly task: TaskView;
}

function WorkersLink({ circuit }: { readonly circuit?: string }) {
  return permissions.value.seesAll ? (
    <a href={href("provers", undefined, { circuit })}>See the workers</a>
  ) : null;
}

function Unmatched({ task: { circuit, requires, files, sealed_to, waiting } }: Props) {
  if (sealed_to !== undefined && waiting?.for === "matching-worker")
    return (
      <p>
        <Prose text={waiting.reason} /> <WorkersLink circuit={circuit} />
      </p>
    );
  return (
    <p>
      <strong>No worker matches this task.</strong> It needs one for {circuit}
      {requires !== undefined && (
        <>
          {" "}
          with <Labels of={requires} />
        </>
      )}
      {files !== undefined && " that supports files"}. <WorkersLink circuit={circuit} />
    </p>
  );
}

function Queue({ task: { circuit, waiting } }: Props) {
  const demand = overview.value?.circuits?.[circuit];
  if (demand === undefined || !permissions.value.seesAll)
    return waiting === undefined ? null : <p>{waiting.reason}</p>;
  const list = href("tasks", undefined, { circuit, status: WAITING });
  if (demand.slots === 0)
    return (
      <p>
        <strong>No worker for {circuit}.</strong> The task will wait until one connects.{" "}
        <a href={href("provers")}>Connect a worker</a>
      </p>
    );
  return (
    <p>
      <a href={list}>{plural(demand.waiting, "task")}</a> {demand.waiting === 1 ? "is" : "are"} waiting for{" "}
      {circuit}, including this one. <a href={href("provers")}>{plural(demand.provers, "worker")}</a> with{" "}
      {plural(demand.slots, "slot")} {demand.provers === 1 ? "supports" : "support"} it, and{" "}
      {count(demand.leased)} of its tasks {demand.leased === 1 ? "is" : "are"} assigned.
    </p>
  );
}

/**
 * Wait reasons that `Reason` normally skips, because they have a dedicated paragraph or appear elsewhere on
 * the page.
 */
const SHOWN_ELSEWHERE: readonly string[] = ["resume", "matching-worker", "start-time", "turn", "proof"];

function hasOwnReason({ waiting }: TaskView): boolean {
  if (waiting === undefined) return false;
  return !SHOWN_ELSEWHERE.includes(waiting.for) || (waiting.fault ?? waiting.interruptions) !== undefined;
}

function Reason({ task }: Props) {
  const { waiting } = task;
  if (waiting === undefined || !hasOwnReason(task)) return null;
  const { reason, until } = waiting;
  return (
    <p>
      <Prose text={reason} />{" "}
      {until !== undefined && `It will be tried by ${moment(Date.parse(until), Date.now(), true)}.`}
      {waiting.for === "worker" && <WorkersLink />}
    </p>
  );
}

/** Shows every reason why the task is waiting, because all of them must be resolved before it can run. */
function Reasons({ task }: Props) {
  const { circuit, status, not_before, paused, unmatched } = task;
  if (!isQueued(status)) return <Reason task={task} />;
  const delayed =
    task.waiting?.for !== "retry" && not_before !== undefined && not_before > (overview.value?.now ?? "");
  // A task is also unmatched if its circuit has no worker at all, so only further needs are news.
  const hasNeeds = task.waiting?.for === "matching-worker" || (task.requires ?? task.files) !== undefined;
  return (
    <>
      <Reason task={task} />
      {paused && (
        <p>
          <strong>The circuit {circuit} is paused.</strong> The task will wait until an operator resumes it
          under <a href={href("circuits")}>Circuits</a>.
        </p>
      )}
      {unmatched && hasNeeds && <Unmatched task={task} />}
      {delayed && (
        <p>This task will not be assigned before {moment(Date.parse(not_before), Date.now(), true)}.</p>
      )}
      {!paused && !unmatched && !delayed && !hasOwnReason(task) && <Queue task={task} />}
    </>
  );
}

export function Waiting({ task }: Props) {
  const { status, error } = task;
  const tone = error !== undefined ? "failed" : status === "scheduled" ? "scheduled" : "waiting";
  return (
    <div class={`note ${tone}`}>
      {error !== undefined && (
        <p>
          <strong>Last error:</strong> <span class="error-text">{error}</span>
        </p>
      )}
      <Reasons task={task} />
    </div>
  );
}

/** Tells the user what to do about a task that finished without a result, if a retry can't help. */
import type { ComponentChildren } from "preact";
import type { CircuitView } from "../../../api/circuits.ts";
import type { Pipeline } from "../../../api/graphs.ts";
import type { TaskView } from "../../../api/tasks.ts";
import { hasEnded } from "../../../state-machine/task-status.ts";
import { permissions } from "../../live/permission.ts";
import { isUnread } from "../../model/attachments.ts";
import { needsDeletedStep, obstacleOf } from "../../model/tasks/pipeline.ts";
import { href } from "../../routes.ts";
import { Id } from "../basics.tsx";
import { SealCommand } from "../command.tsx";

export interface Advice {
  readonly content: ComponentChildren;
  /** Whether a retry is pointless or impossible. */
  readonly isFinal: boolean;
}

const final = (text: ComponentChildren): Advice => ({ isFinal: true, content: <p>{text}</p> });

function inputAdvice(task: TaskView): Advice {
  if (!permissions.value.mayChange("submitter", task))
    return final("A retry would use the same input, so its owner has to submit a corrected one.");
  if (task.sealed_to === undefined)
    return final(
      <>
        A retry would use the same input. Correct the input, and{" "}
        <a href={href("submit", task.circuit)}>submit a new task</a>.
      </>,
    );
  // The form would send the private input unencrypted. A retry remains useful, to see the error in a pool's log.
  return {
    isFinal: false,
    content: (
      <>
        <p>
          A retry would use the same input. This page can't seal one, so submit the corrected input with the
          CLI:
        </p>
        <SealCommand task={task} />
      </>
    ),
  };
}

function causeAdvice(
  { task_id, failed_parent }: TaskView,
  { first_cause: cause }: Pipeline,
): Advice | undefined {
  if (cause === undefined || ![task_id, failed_parent].includes(cause.task_id)) return undefined;
  const isOwn = cause.task_id === task_id;
  const { resubmitted_as: newer = "" } = cause;
  switch (obstacleOf(cause)) {
    case "resubmitted":
      return final(
        <>
          This task can't be retried, because {isOwn ? "its input" : "its root cause"} was submitted again as{" "}
          <Id of={newer} href={href("tasks", newer)} />.
          {!isOwn && " Submit the later steps again, with that task as their parent."}
        </>,
      );
    case "circuit-retired":
      return final(
        `This task can't be retried, because ${isOwn ? "its circuit" : "the circuit of its root cause"} is retired. Use another circuit.`,
      );
    case "invalid-input":
      // A task keeps its last error when it is retried, so its own may be outdated.
      return isOwn
        ? undefined
        : final(
            "A retry would give its root cause the same input. Correct that, and submit the pipeline again.",
          );
    default:
      return undefined;
  }
}

export function adviceFor(
  task: TaskView,
  circuit: CircuitView | undefined,
  pipeline: Pipeline | undefined,
): Advice | undefined {
  const { task_id, status, error_code, files = {} } = task;
  if (!hasEnded(status) || status === "completed") return undefined;
  const hasUnread =
    error_code === "files-missing" && Object.keys(files).some((name) => isUnread(name, circuit));
  if (status === "failed" && (error_code === "invalid-input" || hasUnread)) return inputAdvice(task);
  if (pipeline === undefined) return undefined;
  // A step can also be missing because it didn't fit in the response, or because this token can't see it.
  const isWhole = !pipeline.truncated && permissions.value.limit === undefined;
  return isWhole && needsDeletedStep(task_id, pipeline.steps)
    ? final("This task can't be retried, because an earlier step was deleted. Submit the pipeline again.")
    : causeAdvice(task, pipeline);
}

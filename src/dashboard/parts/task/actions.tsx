import type { TaskView } from "../../../api/tasks.ts";
import { allows, isWaiting } from "../../../state-machine/task-status.ts";
import { act } from "../../live/actions.ts";
import { client } from "../../live/session.ts";
import { href, navigate } from "../../routes.ts";
import { Actions } from "../actions.tsx";
import { Button } from "../basics.tsx";
import { confirm } from "../dialog.tsx";

/** Shows the retry, cancel and delete buttons that apply to the task's current status. */
export function TaskActions({
  task: { task_id, status, waiting },
  retired,
  changed,
}: {
  readonly task: TaskView;
  /** Whether the task's circuit is retired, so that a finished task can't run again. */
  readonly retired: boolean;
  readonly changed: () => Promise<void>;
}) {
  const retry = async (): Promise<void> => {
    await act("Retry", () => client.peek().tasks.retry(task_id), "The task is back in the queue");
    await changed();
  };
  const cancel = async (): Promise<void> => {
    const sure = await confirm({
      title: "Cancel this task?",
      text: "Its worker stops at the next heartbeat. The task can be retried later.",
      yes: "Cancel the task",
      dangerous: true,
    });
    if (!sure) return;
    await act("Cancel", () => client.peek().tasks.cancel(task_id), "The task was cancelled");
    await changed();
  };
  const remove = async (): Promise<void> => {
    const sure = await confirm({
      title: "Delete this task?",
      text: "Its input and its proof are deleted with it. This cannot be undone.",
      yes: "Delete the task",
      dangerous: true,
    });
    if (!sure) return;
    const run = async (): Promise<void> => {
      await client.peek().tasks.delete(task_id);
      navigate(href("tasks"));
    };
    await act("Delete", run, "The task was deleted");
  };
  const isDelayed = waiting?.for === "retry" || waiting?.for === "other-worker";
  const mayRetry = (allows(status, "retry") || isDelayed) && (isWaiting(status) || !retired);
  return (
    <Actions needs="submitter">
      {mayRetry && <Button onClick={retry}>{isWaiting(status) ? "Start now" : "Retry"}</Button>}
      {allows(status, "cancel") && <Button onClick={cancel}>Cancel</Button>}
      {allows(status, "delete") && <Button onClick={remove}>Delete</Button>}
    </Actions>
  );
}

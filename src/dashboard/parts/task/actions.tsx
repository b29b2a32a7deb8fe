import type { TaskView } from "../../../api/tasks.ts";
import {
  allows,
  isLeased,
  isQueued,
  isWaiting,
  type TaskAction,
} from "../../../state-machine/task-status.ts";
import { act, notify, warn } from "../../live/actions.ts";
import { client } from "../../live/session.ts";
import { sentences } from "../../model/format.ts";
import { actions } from "../../model/tasks/actions.ts";
import { backTo, navigate } from "../../routes.ts";
import { Actions } from "../actions.tsx";
import { Button } from "../basics.tsx";
import { confirm, restoreFocus } from "../dialog.tsx";
import { changeShown, reportShown } from "../tasks/bulk.ts";

const texts: Readonly<Record<TaskAction, readonly [effect: string, outcome: string]>> = {
  retry: ["It returns to the queue.", "The task is back in the queue"],
  cancel: ["The task can be retried later.", "The task was cancelled"],
  delete: ["Its input and its proof are deleted with it. This cannot be undone.", "The task was deleted"],
};

/** Shows the retry, cancel and delete buttons that apply to the task's current status. */
export function TaskActions({
  task,
  isFinal,
  changed,
}: {
  readonly task: TaskView;
  /** Whether a retry can't help once the task has finished, for example because its circuit is retired. */
  readonly isFinal: boolean;
  readonly changed: () => Promise<void>;
}) {
  const { task_id, status, waiting } = task;
  const start = async (): Promise<void> => {
    await act("Start", async () => {
      const { tasks } = client.peek();
      // The same request would revive a task that has been cancelled, and its earlier steps.
      if (!isQueued((await tasks.get(task_id)).status))
        return warn("The task wasn't started, because its status has changed.");
      await tasks.retry(task_id);
      notify(texts.retry[1]);
    });
    await changed();
    restoreFocus();
  };
  const change = async (action: TaskAction): Promise<void> => {
    const { verb, dangerous } = actions[action];
    const [effect, outcome] = texts[action];
    const stop = isLeased(status) ? ["Its worker stops at the next heartbeat"] : [];
    const done = await changeShown(action, [task], (_, notes) =>
      confirm({
        title: `${verb} this task?`,
        text: sentences([effect, ...stop, ...notes]),
        yes: `${verb} the task`,
        dangerous,
      }),
    );
    const isGone = action === "delete" && done?.changed === 1;
    if (isGone) navigate(backTo("tasks"));
    if (done !== undefined) reportShown(done, outcome);
    if (!isGone) await changed();
    restoreFocus();
  };
  const isDelayed = status === "scheduled" || waiting?.for === "retry" || waiting?.for === "other-worker";
  return (
    <Actions needs="submitter" of={task}>
      {isDelayed && <Button onClick={start}>Start now</Button>}
      {allows(status, "retry") && !isWaiting(status) && !isFinal && (
        <Button onClick={() => change("retry")}>Retry</Button>
      )}
      {allows(status, "cancel") && <Button onClick={() => change("cancel")}>Cancel</Button>}
      {allows(status, "delete") && <Button onClick={() => change("delete")}>Delete</Button>}
    </Actions>
  );
}

/** UI text for task actions. */
import type { TaskAction } from "../../../state-machine/task-status.ts";

interface Words {
  readonly verb: string;
  readonly doing: string;
  readonly done: string;
  readonly effect: string;
  /** Whether the user must confirm the action. */
  readonly dangerous: boolean;
}

export const actions: Readonly<Record<TaskAction, Words>> = {
  retry: {
    verb: "Retry",
    doing: "Retrying",
    done: "requeued",
    effect: "They return to the queue, and receive one more attempt if they have none left.",
    dangerous: false,
  },
  cancel: {
    verb: "Cancel",
    doing: "Cancelling",
    done: "cancelled",
    effect: "Any running proof stops at its worker's next heartbeat. The tasks can be retried later.",
    dangerous: true,
  },
  delete: {
    verb: "Delete",
    doing: "Deleting",
    done: "deleted",
    effect:
      "Their inputs and proofs are deleted with them. This cannot be undone. Unfinished tasks are not deleted.",
    dangerous: true,
  },
};

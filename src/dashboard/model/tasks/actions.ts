/** The words for what can be done with tasks. */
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
    done: "put into the queue again",
    effect: "They wait for a worker again, and get one more attempt if they have none left.",
    dangerous: false,
  },
  cancel: {
    verb: "Cancel",
    doing: "Cancelling",
    done: "cancelled",
    effect: "Workers that work on them stop with their next heartbeat. Cancelled tasks can be retried.",
    dangerous: true,
  },
  delete: {
    verb: "Delete",
    doing: "Deleting",
    done: "deleted",
    effect:
      "Their inputs and proofs are deleted with them. This cannot be undone. Tasks that have not ended stay.",
    dangerous: true,
  },
};

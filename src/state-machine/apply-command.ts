/** Calls the function that applies a command, by the command's type. */

import { pauseCircuit, putCircuit, retireCircuit } from "./apply/circuits.ts";
import { appendEvent, pruneEvents } from "./apply/events.ts";
import { checkFile, deleteFile, openFile, putFilePart, releaseFile, sweepFiles } from "./apply/files.ts";
import { importLine, refusalDuringImport } from "./apply/import.ts";
import {
  completeLease,
  expireLease,
  failLease,
  grantLeases,
  rejectProof,
  releaseLease,
  startLeases,
} from "./apply/leases.ts";
import type { MemberRegister } from "./apply/members.ts";
import type { Operations } from "./apply/operations.ts";
import {
  advanceTasks,
  cancelTask,
  changeTasks,
  deleteTask,
  pruneTasks,
  retryTask,
  submitBatch,
  submitTask,
} from "./apply/tasks.ts";
import { drainWorker, registerWorker, removeWorker, setWorkerState } from "./apply/workers.ts";
import type { Command, EntryPlace } from "./commands.ts";
import type { Outcome } from "./outcomes.ts";
import type { State } from "./state/state.ts";

/** The parts of the state machine that commands change. */
interface Parts {
  readonly state: State;
  readonly operations: Operations;
  readonly register: MemberRegister;
}

export function applyCommand(
  { state, operations, register }: Parts,
  command: Command,
  place: EntryPlace,
): Outcome {
  const waits = refusalDuringImport(state, command);
  if (waits !== undefined) return waits;
  switch (command.type) {
    case "submit-task":
      return submitTask(state, command.task, command, place);
    case "submit-batch":
      return submitBatch(state, command, place);
    case "change-tasks":
      return changeTasks(state, command);
    case "forget-tasks":
      return pruneTasks(state, command);
    case "cancel-task":
      return cancelTask(state, command);
    case "retry-task":
      return retryTask(state, command);
    case "delete-task":
      return deleteTask(state, command);
    case "purge-copies":
      state.erasures.purge(command.erased_by);
      return { type: "done" };
    case "pause-circuit":
      return pauseCircuit(state, command);
    case "advance-tasks":
      return advanceTasks(state, command);
    case "register-worker":
      return registerWorker(state, command);
    case "grant-leases":
      return grantLeases(state, command);
    case "start-leases":
      return startLeases(state, command);
    case "complete-lease":
      return completeLease(state, command);
    case "reject-proof":
      return rejectProof(state, command);
    case "fail-lease":
      return failLease(state, command);
    case "release-lease":
      return releaseLease(state, command);
    case "expire-lease":
      return expireLease(state, command);
    case "set-worker-state":
      return setWorkerState(state, command);
    case "drain-worker":
      return drainWorker(state, command);
    case "remove-worker":
      return removeWorker(state, command);
    case "append-event":
      return appendEvent(state, command, place);
    case "forget-events":
      return pruneEvents(state, command);
    case "put-operation":
      return operations.put(command, place);
    case "put-circuit":
      return putCircuit(state, command);
    case "retire-circuit":
      return retireCircuit(state, command);
    case "open-file":
      return openFile(state, command);
    case "put-file-part":
      return putFilePart(state, command);
    case "check-file":
      return checkFile(state, command);
    case "delete-file":
      return deleteFile(state, command);
    case "release-file":
      return releaseFile(state, command);
    case "sweep-files":
      return sweepFiles(state, command);
    case "describe-member":
      return register.describe(command);
    case "put-address":
      return register.putAddress(command, place);
    case "import-line":
      return importLine(state, operations, command, place);
  }
}

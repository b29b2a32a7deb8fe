/**
 * The rules by which commands are applied have a version. The leader gives each command the newest version that all replicas
 * know. The first command with a higher version changes the rules for itself and all later entries, on every replica. An old log
 * therefore replays to its old state, and replicas of two versions reach the same state during a deployment. A replica stops at
 * a command whose version it does not know.
 *
 * A fix for a command that throws also needs a new version: all replicas skipped that entry (`StateMachine.skip`), so by the old
 * rules the fixed code must still throw.
 *
 * Version 2: waiting tasks grow older (`scheduling/task-queue.ts`).
 * Version 3: circuits share provers' time (`scheduling/fair-share.ts`).
 * Version 4: a task keeps its first and its last attempts, of any outcome (`state/task-lifecycle.ts`); what one entry
 * forgets is bounded; a command may name its caller, and what it creates has an owner then (`owners.ts`); operations are
 * forgotten by their own lifetimes (`apply/operation-order.ts`); workers that fail everything pause (`apply/worker-pauses.ts`).
 * Also version 4: outcomes have a digest (`outcome-digest.ts`); circuits can be registered (`apply/circuits.ts`).
 * Version 5: tasks and attempts have the log indexes of their steps, and attempts the durations of proof and verification
 * (`state/task-lifecycle.ts`); work is counted by minute and hour (`state/work-history.ts`);
 * system events have the time of their entry (`queries/event-feed.ts`).
 * Version 6: members can have addresses (`apply/members.ts`).
 * Version 7: workers have counts of their completed and failed leases (`state/workers.ts`); half of a task's attempts are kept
 * for workers that have not failed it, also while these are busy (`scheduling/candidates.ts`); there are system events for new
 * leaders (`state-machine.ts`) and promoted members (`apply/members.ts`).
 * Version 8: tasks have needs, and tenants take turns (`scheduling/lanes.ts`); circuits pause, and keep their keys when they are
 * retired; inputs are erased (`state/erasures.ts`); the inputs in one answer are bounded (`apply/grant.ts`).
 * Version 8: a circuit can need a capability of its workers (`queries/circuits.ts`).
 * Version 8: tasks and circuits can refer to files (`files/`).
 * Version 8: a returning worker resumes its attempt (`apply/leases.ts`); faults of machines spend no attempt (`apply/excuses.ts`);
 * errors keep their end (`shortened.ts`); duplicates renew URLs (`apply/renewed-urls.ts`); a pool drains as one (`apply/workers.ts`).
 * Version 8: imported operations keep their log indexes, and later ones follow them (`apply/import.ts`).
 */
import type { Command, CommandBody } from "./commands.ts";
import type { ExportLine } from "./export-format.ts";
import { type CircuitDefinition, type CircuitRecord, signalCount, type TaskRecord } from "./records.ts";

/** The newest rules that this code knows. */
export const RULES_VERSION = 8;

/** Fields of a task that older rules would store and then disregard. */
const TASK_FIELDS_OF_8: readonly (keyof TaskRecord)[] = [
  "files",
  "verified",
  "requires",
  "takes_turns",
  "input_retention",
];

function taskVersion(task: Partial<TaskRecord>): number {
  if (task.attempts?.some(({ cause, outdated }) => cause ?? outdated)) return 8;
  return TASK_FIELDS_OF_8.some((field) => task[field] !== undefined) ? 8 : 1;
}

/** Older code would give it to any worker, or could not verify its proofs. */
function isCircuitOf8(
  { capability }: Pick<CircuitRecord, "capability">,
  definition: CircuitDefinition = {},
): boolean {
  const { signals } = definition;
  // A field in a list of buses, such as p[0].x.
  if (Array.isArray(signals) && signals.some((signal) => String(signal?.name).includes("["))) return true;
  return capability !== undefined || signalCount(definition) > 256;
}

/** The oldest rules that import a line correctly or refuse it. */
export function lineVersion(item: ExportLine): number {
  // Older rules renumber operations, and `committed({after})` would skip some.
  if (item.type === "export") return 8;
  if (item.type === "file") return 8;
  if (item.type === "circuit" && isCircuitOf8(item.record, item.record.definition)) return 8;
  if (item.type === "pause") return 8;
  if (item.type === "circuit" && item.record.definition && item.record.digest === undefined) return 8;
  return item.type === "task" ? taskVersion(item.record) : 1;
}

type Since<Body> = number | ((command: Body) => number);

/** The oldest rules by which each command can be applied: a function where that depends on its fields. */
const SINCE: { readonly [Body in CommandBody as Body["type"]]: Since<Body> } = {
  "submit-task": ({ task }) => taskVersion(task),
  "submit-batch": ({ items }) => Math.max(1, ...items.map(({ task }) => taskVersion(task))),
  "cancel-task": 1,
  "retry-task": 1,
  "delete-task": 8,
  "purge-copies": 8,
  "pause-circuit": 8,
  "change-tasks": ({ action }) => (action === "delete" ? 8 : 1),
  "advance-tasks": 1,
  "forget-tasks": 1,
  // All rules store `capabilities`, so a worker can register during a deployment.
  "register-worker": 1,
  "grant-leases": 1,
  "start-leases": 1,
  "complete-lease": 1,
  "reject-proof": 1,
  "fail-lease": 1,
  "release-lease": 1,
  "expire-lease": 1,
  "set-worker-state": 1,
  "drain-worker": 1,
  "remove-worker": 1,
  "append-event": 1,
  "forget-events": 4,
  "put-operation": 1,
  "put-circuit": ({ circuit, definition, files }) =>
    files !== undefined || isCircuitOf8(circuit, definition) ? 8 : 4,
  "retire-circuit": 4,
  "open-file": 8,
  "put-file-part": 8,
  "check-file": 8,
  "sweep-files": 8,
  "describe-member": 1,
  "put-address": 6,
  "import-line": ({ item }) => lineVersion(item),
};

/**
 * Gives a command the oldest version that has all its fields. The leader raises it before it appends the command, and refuses the
 * command while a replica lacks that version. A leader with older code refuses it too, without knowing the fields.
 */
export function commandOf(body: CommandBody, id: string): Command {
  const since = SINCE[body.type] as Since<CommandBody>;
  return { v: typeof since === "number" ? since : since(body), id, ...body };
}

/** Removes the fields that the current rules do not have, because replicas with older code ignore them. */
export function withoutNewerFields(rules: number, command: Command): Command {
  if (rules >= 4 || command.by === undefined) return command;
  const { by: _, ...rest } = command;
  return rest as Command;
}

/** This code does not know the command. The replica must stop until it is upgraded. */
export class UnknownCommand extends Error {}

/** Whether this code can apply a command. The leader checks it before it appends one, because it cannot be refused later. */
export function isKnownCommand(command: Command): boolean {
  const { v, type } = command as { readonly v: unknown; readonly type: unknown };
  return (
    Number.isInteger(v) && Number(v) >= 1 && Number(v) <= RULES_VERSION && Object.hasOwn(SINCE, String(type))
  );
}

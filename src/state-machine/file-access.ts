/** Who may use a file. `TENANTS` makes no difference, and a file that a caller may not use is like one that does not exist. */

import {
  type FileRecord,
  type FileReference,
  type NamedFiles,
  type StoredReference,
  storedIds,
} from "./file-records.ts";
import { parentIds } from "./graph-records.ts";
import { type Refused, refused } from "./outcomes.ts";
import { type Caller, mayUseCircuit } from "./owners.ts";
import type { TaskRecord } from "./records.ts";
import { RULE } from "./rules.ts";
import { CIRCUITS, resultOf } from "./state/file-register.ts";
import type { State } from "./state/state.ts";
import type { ShownFile, TaskView } from "./views.ts";

/** @param name the name that the request gives the file */
export function fileNotFound(file_id: string, name?: string): Refused {
  const detail = `${name === undefined ? "" : `file ${name}: `}there is no file ${file_id} that this token may use. Its upload may be incomplete, or it may have been deleted because nothing used it`;
  return refused("file-not-found", detail);
}

/** The circuits that have this file as a key or program. */
export function circuitsWith(state: State, { file_id, references }: FileRecord): readonly string[] {
  const circuits = references.some(([referrer]) => referrer === CIRCUITS) ? state.circuits.all() : [];
  return circuits.flatMap(({ name, files }) => (files?.includes(file_id) ? name : []));
}

/**
 * Tells whether the caller's limit to circuits admits the file. Ownership is not enough, because a token of the same name may have
 * had more circuits. A file from before rules 11 may know none of its users, and then only an upload under way admits it.
 */
export function isWithinLimit(state: State, file: FileRecord, by: Caller | undefined): boolean {
  if (by?.circuits === undefined || file.references.length === 0) return true;
  const { tasks = [], task_circuits = [] } = file;
  const circuits = [...circuitsWith(state, file), ...task_circuits.map(([circuit]) => circuit)];
  if (tasks.length + circuits.length === 0) return state.files.holds(file) > 0;
  if (circuits.some((circuit) => mayUseCircuit(circuit, by))) return true;
  for (const [, task] of state.findTasks(tasks.map(([task_id]) => ({ task_id }))))
    if (task !== undefined && mayUseCircuit(task.circuit, by)) return true;
  return false;
}

/** A result belongs to the owner of its task, and no longer to the prover that uploaded it. */
function owns({ owner, references }: FileRecord, by: Caller | undefined): boolean {
  if (by === undefined) return true;
  const ofTasks = references.filter(([referrer]) => referrer !== CIRCUITS);
  return ofTasks.length === 0 ? owner === by.owner : ofTasks.some(([referrer]) => referrer === by.owner);
}

/** The tasks of the caller's circuits that are leased to its workers. */
function* leasedTasks(state: State, by: Caller): Iterable<TaskRecord> {
  for (const worker of state.workers.all()) {
    if (worker.owner !== by.owner) continue;
    for (const { task } of state.leasesOf(worker.worker_id)) if (mayUseCircuit(task.circuit, by)) yield task;
  }
}

function hasLeaseFor(state: State, file_id: string, by: Caller): boolean {
  for (const task of leasedTasks(state, by)) if (storedIds(task.files).includes(file_id)) return true;
  return false;
}

/** Returns the parents of the tasks that are leased to the caller's workers. */
export function leasedParents(state: State, by: Caller): ReadonlySet<string> {
  return new Set([...leasedTasks(state, by)].flatMap(parentIds));
}

/** Tells whether the file is the result of one of these parents. */
function isLeasedResult(state: State, file: FileRecord, by: Caller): boolean {
  const parents = leasedParents(state, by);
  const named = (file.tasks ?? []).map(([task_id]) => task_id).filter((task_id) => parents.has(task_id));
  // A file names only its newest tasks. They come first, because that saves reading the other parents.
  return [...named, ...parents].some((task_id) => resultOf(state.task(task_id))?.file_id === file.file_id);
}

export function uploadedBy(state: State, file_id: string, by: Caller | undefined): FileRecord | undefined {
  const file = state.files.get(file_id);
  return by === undefined || (file?.owner === by.owner && isWithinLimit(state, file, by)) ? file : undefined;
}

/** A file that the caller may list and delete, also while it is uploaded. */
export function managedBy(state: State, file_id: string, by: Caller | undefined): FileRecord | undefined {
  const file = state.files.get(file_id);
  return file !== undefined && (by?.operator === true || owns(file, by)) && isWithinLimit(state, file, by)
    ? file
    : undefined;
}

/** Returns the file if the caller may download it. @param prover whether the caller's token has the prover role */
export function readableBy(
  state: State,
  file_id: string,
  by: Caller | undefined,
  prover: boolean,
): FileRecord | undefined {
  const file = state.files.get(file_id);
  if (file?.state !== "complete") return undefined;
  if (by === undefined || by.operator || (owns(file, by) && isWithinLimit(state, file, by))) return file;
  const ofCircuit =
    by.circuits === undefined
      ? file.references.some(([referrer]) => referrer === CIRCUITS)
      : circuitsWith(state, file).some((circuit) => mayUseCircuit(circuit, by));
  return prover && (ofCircuit || hasLeaseFor(state, file_id, by) || isLeasedResult(state, file, by))
    ? file
    : undefined;
}

/** A file that the caller's tasks and circuits may refer to. */
export function nameableBy(
  state: State,
  file_id: string,
  by: Caller | undefined,
): StoredReference | undefined {
  const file = state.files.get(file_id);
  if (file?.state !== "complete" || (file.owner !== by?.owner && !owns(file, by))) return undefined;
  return isWithinLimit(state, file, by) ? { file_id, sha256: file.sha256, bytes: file.bytes } : undefined;
}

/** Why a task or circuit cannot have these files; undefined if it can. */
export function namingRefusal(
  state: State,
  files: NamedFiles | undefined,
  by: Caller | undefined,
): Refused | undefined {
  if (files === undefined) return undefined;
  for (const [name, named] of Object.entries(files)) {
    if (!("file_id" in named)) continue;
    const file = nameableBy(state, named.file_id, by);
    if (file?.sha256 !== named.sha256 || file.bytes !== named.bytes)
      return fileNotFound(named.file_id, state.rules >= RULE.namesFileUsers ? name : undefined);
  }
  return undefined;
}

/** The file that a completion names, with its hash and size. */
export function resultNamed(state: State, proof: unknown, by: Caller | undefined): StoredReference | Refused {
  const file_id = String((proof as Partial<StoredReference> | null)?.file_id);
  const file = uploadedBy(state, file_id, by);
  return file?.state === "complete"
    ? { file_id, sha256: file.sha256, bytes: file.bytes }
    : fileNotFound(file_id);
}

/**
 * Hides the URLs and hashes of a task's files from other tokens: a URL can contain credentials, and a hash lets one test
 * guesses of a secret.
 */
export function shownFiles(task: TaskRecord, by: Caller | undefined): Pick<TaskView, "files" | "proof"> {
  const isOwn = by === undefined || by.operator || task.owner === by.owner;
  const shown = (file: FileReference): ShownFile => {
    if (!isOwn) return { bytes: file.bytes };
    return "file_id" in file ? file : { sha256: file.sha256, bytes: file.bytes };
  };
  const files = task.files && Object.entries(task.files).map(([name, file]) => [name, shown(file)]);
  const result = resultOf(task);
  return { ...(files && { files: Object.fromEntries(files) }), ...(result && { proof: shown(result) }) };
}

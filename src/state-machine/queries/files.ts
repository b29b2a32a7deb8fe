/** Lists a caller's files, along with the holds, tasks and circuits that keep each one alive. */

import { circuitsWith, managedBy } from "../file-access.ts";
import { type FileRecord, type FileView, partLength } from "../file-records.ts";
import { type Caller, mayUseCircuit } from "../owners.ts";
import type { TaskRecord } from "../records.ts";
import { CIRCUITS, resultOf } from "../state/file-registry.ts";
import type { State } from "../state/state.ts";
import type { FilesQuery, QueryResults } from "../views.ts";

/**
 * The maximum number of records to scan for one page. They may all belong to other tokens, so a page can be
 * empty.
 */
const READ_MAX = 2_000;
const AFTER_ALL_IDS = "~";

/** Returns what a task calls the file. A file has no name of its own. */
function nameIn(task: TaskRecord | undefined, fileId: string): string | undefined {
  if (resultOf(task)?.file_id === fileId) return "result";
  return Object.entries(task?.files ?? {}).find(
    ([, file]) => "file_id" in file && file.file_id === fileId,
  )?.[0];
}

function viewOf(state: State, file: FileRecord, by: Caller | undefined): FileView {
  const { file_id, sha256, bytes, owner, references, tasks = [] } = file;
  const seesAll = by === undefined || by.operator === true;
  const ofTasks = references.filter(([name]) => (seesAll ? name !== CIRCUITS : name === by.owner));
  const own = tasks.flatMap(([taskId, name]) => (seesAll || name === by.owner ? { task_id: taskId } : []));
  const shown =
    by?.circuits === undefined
      ? own
      : [...state.findTasks(own)].flatMap(([, task]) =>
          task && mayUseCircuit(task.circuit, by) ? task : [],
        );
  const newest = shown.at(-1);
  const task = newest && state.task(newest.task_id);
  const name = nameIn(task, file_id);
  return {
    file_id,
    ...(name && { name }),
    ...(task?.name && { task_name: task.name }),
    sha256,
    bytes,
    complete: file.state === "complete",
    uploaded_bytes: file.parts.reduce((sum, tag, part) => sum + (tag === "" ? 0 : partLength(file, part)), 0),
    ...(seesAll && owner !== undefined && { owner }),
    holds: state.files.holds(file),
    ...(references.length === 0 && { kept_until: file.due }),
    task_count: ofTasks.reduce((sum, [, count]) => sum + count, 0),
    tasks: shown.map(({ task_id }) => task_id),
    circuits: circuitsWith(state, file)
      .filter((circuit) => mayUseCircuit(circuit, by))
      .sort(),
  };
}

export function fileView(state: State, fileId: string, by: Caller | undefined): FileView | undefined {
  const file = managedBy(state, fileId, by);
  return file && viewOf(state, file, by);
}

export function filesPage(
  state: State,
  { limit, cursor, sha256, descending, by }: FilesQuery,
): QueryResults["files"] {
  const from = cursor ?? (descending ? AFTER_ALL_IDS : "");
  const ids = state.keys("files", from, READ_MAX + 1, descending);
  const items: FileView[] = [];
  for (const [at, fileId] of ids.entries()) {
    const file = managedBy(state, fileId, by);
    const isWanted = file !== undefined && (sha256 ?? file.sha256) === file.sha256;
    if (at === READ_MAX || (isWanted && items.length === limit))
      return { items, next_cursor: ids[at - 1] ?? from };
    if (isWanted) items.push(viewOf(state, file, by));
  }
  return { items };
}

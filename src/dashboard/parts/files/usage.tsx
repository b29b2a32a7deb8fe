/** Shows what keeps a file stored, and the button that deletes an unused one. */

import type { ListedFile } from "../../../api/files.ts";
import type { TaskView } from "../../../api/tasks.ts";
import { fileSize } from "../../../util/bytes.ts";
import { act } from "../../live/actions.ts";
import { permissions } from "../../live/permission.ts";
import { client } from "../../live/session.ts";
import { abbreviate, count, moment, plural } from "../../model/format.ts";
import { href } from "../../routes.ts";
import { Actions } from "../actions.tsx";
import { Button, TaskLink } from "../basics.tsx";
import { confirm } from "../dialog.tsx";

/**
 * @param brief Lists only the newest task, and links to the file's page for the others.
 * @param named Tasks whose names are known. The file itself has only the name of the newest.
 */
export function UsedBy({
  file,
  brief,
  named,
}: {
  readonly file: ListedFile;
  readonly brief?: true;
  readonly named?: readonly TaskView[] | undefined;
}) {
  const { file_id, tasks, task_name, task_count, circuits, holds, kept_until } = file;
  const shown = tasks.toReversed().slice(0, brief && 1);
  const others = task_count - shown.length;
  const more = shown.length === 0 ? plural(others, "task") : `and ${count(others)} more`;
  return (
    <>
      {shown.map((taskId, nth) => (
        <div key={taskId}>
          Task{" "}
          <TaskLink
            of={{
              task_id: taskId,
              name: nth === 0 ? task_name : named?.find((task) => task.task_id === taskId)?.name,
            }}
          />
        </div>
      ))}
      {others > 0 && (
        <div>
          <a href={brief ? href("files", file_id) : href("tasks", undefined, { file: file_id })}>{more}</a>
        </div>
      )}
      {circuits.map((name) => (
        <div key={name}>
          Circuit <a href={href("circuits", name)}>{name}</a>
        </div>
      ))}
      {holds > 0 && <div>{plural(holds, "upload")} that no task uses yet</div>}
      {kept_until !== undefined && (
        <small>
          Will be deleted after {moment(Date.parse(kept_until), Date.now())}, unless a task uses it
        </small>
      )}
    </>
  );
}

export function DeleteFile({
  file,
  changed,
}: {
  readonly file: ListedFile;
  readonly changed: () => unknown;
}) {
  const { file_id, sha256, bytes, holds, kept_until } = file;
  const remove = async (): Promise<void> => {
    const sure = await confirm({
      title: `Delete the file ${abbreviate(file_id)}?`,
      text: `It contains ${fileSize(bytes)}, and its hash is ${abbreviate(sha256)}. This cannot be undone.${holds > 0 ? " A client that has just uploaded it must upload it again." : ""}`,
      yes: "Delete the file",
      dangerous: true,
    });
    if (!sure) return;
    await act("Delete the file", () => client.peek().files.delete(file_id), "The file was deleted");
    changed();
  };
  if (kept_until === undefined || !permissions.value.may("writer")) return null;
  return (
    <Actions needs="writer">
      <Button onClick={remove}>Delete</Button>
    </Actions>
  );
}

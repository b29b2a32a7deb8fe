/**
 * Lists stored files and what references them. Operators see all files, and other tokens see only their own.
 */
import type { ListedFile } from "../../api/files.ts";
import { fileSize } from "../../util/bytes.ts";
import { act } from "../live/actions.ts";
import { mayAct } from "../live/permission.ts";
import { useQuery } from "../live/query.ts";
import { client } from "../live/session.ts";
import { count, dayAndClock, moment, plural } from "../model/format.ts";
import { Actions } from "../parts/actions.tsx";
import { Button, Copy, Empty, Failure, Id, Loading } from "../parts/basics.tsx";
import { confirm } from "../parts/dialog.tsx";
import { href, route } from "../routes.ts";

const PAGE = 500;

const storedBytes = (file: ListedFile): number => (file.complete ? file.bytes : file.uploaded_bytes);

/** Fetches the next non-empty page. A page can be empty if all of its files belong to other tokens. */
async function readPage(cursor: string | undefined, signal: AbortSignal) {
  const options = { limit: PAGE, consistency: "stale", signal, retry_for_ms: 0 } as const;
  const page = await client.peek().files.list({ ...options, ...(cursor !== undefined && { cursor }) });
  if (page.items.length === 0 && page.next_cursor !== undefined) return readPage(page.next_cursor, signal);
  return page;
}

async function remove({ file_id, holds }: ListedFile): Promise<void> {
  const sure = await confirm({
    title: "Delete this file?",
    text: `This cannot be undone.${holds > 0 ? " A client that has just uploaded it must upload it again." : ""}`,
    yes: "Delete the file",
    dangerous: true,
  });
  if (sure) await act("Delete the file", () => client.peek().files.delete(file_id), "The file was deleted");
}

function UsedBy({ file: { tasks, task_count, circuits, holds, kept_until } }: { readonly file: ListedFile }) {
  const [task] = tasks.slice(-1);
  const others = task_count - (task === undefined ? 0 : 1);
  return (
    <td>
      {task !== undefined && (
        <div>
          Task <Id of={task} href={href("tasks", task)} />
        </div>
      )}
      {others > 0 && <div>{task === undefined ? plural(others, "task") : `and ${count(others)} more`}</div>}
      {circuits.map((name) => (
        <div key={name}>
          Circuit <a href={href("circuits", name)}>{name}</a>
        </div>
      ))}
      {holds > 0 && <div>{plural(holds, "hold")}</div>}
      {kept_until !== undefined && (
        <small>Unused, deleted at {moment(Date.parse(kept_until), Date.now())}</small>
      )}
    </td>
  );
}

export function FilesView() {
  const { cursor } = route.value.query;
  const { answer, reload } = useQuery(`files ${cursor}`, (signal) => readPage(cursor, signal));
  const { value, error, stale } = answer.value;
  const lacksStore = error?.code === "no-file-store";
  return (
    <div class="file-list">
      <header class="head">
        <h1>Files</h1>
        {value !== undefined && value.items.length > 0 && (
          <span class="muted">
            {plural(value.items.length, "file")},{" "}
            {fileSize(value.items.reduce((sum, file) => sum + storedBytes(file), 0))}{" "}
            {cursor === undefined && value.next_cursor === undefined ? "in all" : "on this page"}
          </span>
        )}
      </header>
      {lacksStore && (
        <Empty title="This cluster has no file store">docs/files.md shows how to add one.</Empty>
      )}
      {error !== undefined && !lacksStore && <Failure error={error} retry={reload} />}
      {value === undefined && error === undefined && <Loading />}
      {value?.items.length === 0 && (
        <Empty title="No files">Each token can see its own files, and operators can see all files.</Empty>
      )}
      {value !== undefined && value.items.length > 0 && (
        <table class={stale ? "stale" : undefined}>
          <thead>
            <tr>
              <th>File</th>
              <th>Size</th>
              <th>Used by</th>
              <th>
                <span class="hidden">Actions</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {value.items.map((file) => (
              <tr key={file.file_id}>
                <td>
                  <Id of={file.file_id} /> <Copy text={file.file_id} what="the file ID" />
                  {file.created_at !== undefined && <small>{dayAndClock(Date.parse(file.created_at))}</small>}
                  {file.owner !== undefined && <small>uploaded by {file.owner}</small>}
                </td>
                <td>
                  {fileSize(file.bytes)}
                  {!file.complete && <small>unfinished, {fileSize(file.uploaded_bytes)} sent</small>}
                </td>
                <UsedBy file={file} />
                <td class="row-actions">
                  {file.kept_until !== undefined && mayAct("submitter") && (
                    <Actions needs="submitter">
                      <Button onClick={() => remove(file).then(reload)}>Delete</Button>
                    </Actions>
                  )}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <p class="pages">
        {cursor !== undefined && <a href={href("files")}>First page</a>}
        {value?.next_cursor !== undefined && (
          <a href={href("files", undefined, { cursor: value.next_cursor })}>Next page</a>
        )}
      </p>
    </div>
  );
}

/**
 * Lists stored files and what references them. Operators see all files, and other tokens see only their own.
 */

import type { ListedFile } from "../../api/files.ts";
import { fileSize } from "../../util/bytes.ts";
import { listFiles } from "../live/files.ts";
import { permissions } from "../live/permission.ts";
import { useQuery } from "../live/query.ts";
import { dayAndClock, plural } from "../model/format.ts";
import { Copy, Empty, Failure, Id, Loading } from "../parts/basics.tsx";
import { DeleteFile, UsedBy } from "../parts/files/usage.tsx";
import { href, route } from "../routes.ts";

const storedBytes = (file: ListedFile): number => (file.complete ? file.bytes : file.uploaded_bytes);

export function FilesView() {
  const { cursor, sha256, text } = route.value.query;
  const { answer, reload } = useQuery(`files ${cursor} ${sha256} ${text}`, (signal) =>
    listFiles({ sha256, text }, cursor, signal),
  );
  const { value, error, stale } = answer.value;
  const { seesAllFiles } = permissions.value;
  const lacksStore = error?.code === "no-file-store";
  return (
    <div class="file-list">
      <header class="head">
        <h1>
          Files
          {text !== undefined && ` that match ${text}`}
          {sha256 !== undefined && (
            <>
              {" "}
              with the hash <Id of={sha256} />
            </>
          )}
        </h1>
        {value !== undefined && value.items.length > 0 && (
          <span class="muted">
            {plural(value.items.length, "file")},{" "}
            {fileSize(value.items.reduce((sum, file) => sum + storedBytes(file), 0))}{" "}
            {cursor === undefined && value.next_cursor === undefined ? "in all" : "on this page"}
          </span>
        )}
      </header>
      {lacksStore && (
        <Empty title="This cluster has no file store">
          <code>docs/files.md</code> shows how to add one.
        </Empty>
      )}
      {error !== undefined && !lacksStore && <Failure error={error} retry={reload} />}
      {value === undefined && error === undefined && <Loading />}
      {value?.items.length === 0 && <Empty title={seesAllFiles ? "No files" : "This token has no files"} />}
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
                  <a href={href("files", file.file_id)}>
                    {file.name} <Id of={file.file_id} />
                  </a>{" "}
                  <Copy text={file.file_id} what="the file ID" />
                  <small>
                    hash <Id of={file.sha256} />
                  </small>
                  {file.created_at !== undefined && <small>{dayAndClock(Date.parse(file.created_at))}</small>}
                  {file.owner !== undefined && <small>uploaded by {file.owner}</small>}
                </td>
                <td>
                  {fileSize(file.bytes)}
                  {!file.complete && <small>unfinished, {fileSize(file.uploaded_bytes)} sent</small>}
                </td>
                <td>
                  <UsedBy file={file} brief />
                </td>
                <td class="row-actions">
                  <DeleteFile file={file} changed={reload} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {!seesAllFiles && !lacksStore && <p class="muted">Other tokens' files are hidden.</p>}
      <p class="pages">
        {cursor !== undefined && <a href={href("files", undefined, { sha256, text })}>First page</a>}
        {value?.next_cursor !== undefined && (
          <a href={href("files", undefined, { sha256, text, cursor: value.next_cursor })}>Next page</a>
        )}
      </p>
    </div>
  );
}

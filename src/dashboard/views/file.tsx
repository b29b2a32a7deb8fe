/** The detail page for a file, with its hash, its owner and the tasks and circuits that use it. */

import { fileSize } from "../../util/bytes.ts";
import { findFiles } from "../live/files.ts";
import { permissions } from "../live/permission.ts";
import { useQuery } from "../live/query.ts";
import { client } from "../live/session.ts";
import { dayAndClock } from "../model/format.ts";
import { Copy, Empty, Fact, Failure, Loading } from "../parts/basics.tsx";
import { DeleteFile, UsedBy } from "../parts/files/usage.tsx";
import { Icon } from "../parts/icon.tsx";
import { backTo, type DetailProps } from "../routes.ts";

export function FileView({ id }: DetailProps) {
  const { answer, reload } = useQuery(`file/${id}`, (signal) => findFiles({ id }, signal));
  const { value, error } = answer.value;
  const [file] = value ?? [];
  const listed = file?.tasks.length ?? 0;
  // Names don't change, so we read them only once.
  const named = useQuery(
    `tasks of file/${id} ${listed > 1}`,
    async (signal) =>
      listed > 1
        ? (await client.peek().tasks.list({ file: id, limit: listed, consistency: "stale", signal })).items
        : [],
    () => true,
  );
  return (
    <div class="file-list">
      <a class="back" href={backTo("files")}>
        <Icon name="back" /> Files
      </a>
      <header class="head">
        <h1>
          {file?.name} <code>{id}</code> <Copy text={id} what="the file ID" />
        </h1>
        {file !== undefined && <DeleteFile file={file} changed={reload} />}
      </header>
      {error !== undefined && <Failure error={error} retry={reload} />}
      {value === undefined && error === undefined && <Loading />}
      {value?.length === 0 &&
        (permissions.value.seesAllFiles ? (
          <Empty title="There is no such file">It may have been deleted.</Empty>
        ) : (
          <Empty title="This token can't see the file">It belongs to another token, or it was deleted.</Empty>
        ))}
      {file !== undefined && (
        <dl class="panel facts">
          <Fact name="Size">
            {fileSize(file.bytes)}
            {!file.complete && <small>unfinished, {fileSize(file.uploaded_bytes)} sent</small>}
          </Fact>
          {file.created_at !== undefined && (
            <Fact name="Uploaded">{dayAndClock(Date.parse(file.created_at))}</Fact>
          )}
          {file.owner !== undefined && <Fact name="Owner">{file.owner}</Fact>}
          <Fact name="SHA-256" wide>
            <code>{file.sha256}</code> <Copy text={file.sha256} what="the hash" />
          </Fact>
          <Fact name="Used by" wide>
            <UsedBy file={file} named={named.answer.value.value} />
            {file.task_count + file.circuits.length > 0 && (
              <small>A file can't be deleted while a task or circuit uses it.</small>
            )}
          </Fact>
        </dl>
      )}
    </div>
  );
}

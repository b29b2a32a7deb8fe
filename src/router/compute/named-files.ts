/** Adds hash and size to files that a request names by their ids. The state machine checks each of them again. */
import type { Result } from "../../api/problem.ts";
import { invalid } from "../../api/validation.ts";
import type { CircuitDefinition } from "../../proofs/registered/index.ts";
import { hasResultFile } from "../../proofs/systems/catalog.ts";
import { isDownloadable } from "../../proofs/systems/fields.ts";
import { type FileContent, storedIds } from "../../state-machine/file-records.ts";
import { storeOf } from "../file-store.ts";
import type { RequestContext } from "../route.ts";
import { canonicalJson, sha256Hex } from "./digest.ts";
import type { NewTask } from "./new-task.ts";

type Named<File> = Readonly<Record<string, File>>;
export type Contents = ReadonlyMap<string, FileContent>;

const NONE = { ok: true, value: new Map() } as const;

/** Unknown ids are not refused here: a repeated request gets its first answer, also if its files are gone by now. */
export async function contentsOf(
  context: RequestContext,
  named: readonly (Named<object> | undefined)[],
): Promise<Result<Contents>> {
  if (named.every((files) => files === undefined)) return NONE;
  const file_ids = [...new Set(named.flatMap((files) => storedIds(files)))];
  if (file_ids.length === 0) return NONE;
  const store = await storeOf(context);
  if (!store.ok) return store;
  const read = await context.cluster.read({ type: "nameable-files", file_ids }, "linearizable");
  if (!read.ok) return read;
  // A replica with older code answers with nothing.
  return {
    ok: true,
    value: new Map(read.value.result?.map(({ file_id, ...content }) => [file_id, content])),
  };
}

function filled<File extends FileContent>(
  files: Named<File>,
  contents: Contents,
  field: string,
): Result<Named<File>> {
  const all: Record<string, File> = {};
  for (const [name, file] of Object.entries(files)) {
    const { sha256, bytes } = ("file_id" in file && contents.get(String(file.file_id))) || file;
    if ((file.sha256 || sha256) !== sha256 || (file.bytes || bytes) !== bytes) {
      const detail = `the sha256 or size of ${field}.${name} does not match the uploaded file with that file_id`;
      return { ok: false, problem: invalid([{ pointer: `/${field}/${name}`, detail }]) };
    }
    all[name] = { ...file, sha256, bytes };
  }
  return { ok: true, value: all };
}

/** Names and hashes count for duplicates; ids and URLs do not. */
export async function taskWithFiles(task: NewTask, contents: Contents): Promise<Result<NewTask>> {
  if (task.files === undefined) return { ok: true, value: task };
  const files = filled(task.files, contents, "files");
  if (!files.ok) return files;
  const hashes = Object.fromEntries(Object.entries(files.value).map(([name, { sha256 }]) => [name, sha256]));
  const content_hash = await sha256Hex(`files of ${task.content_hash}\n${canonicalJson(hashes)}`);
  return { ok: true, value: { ...task, files: files.value, content_hash } };
}

/** Every artifact has a URL: pools that know no file ids can use it where no token is needed. */
export async function definitionWithFiles(
  context: RequestContext,
  definition: CircuitDefinition,
): Promise<Result<CircuitDefinition>> {
  const store = hasResultFile(definition.system) ? await storeOf(context) : undefined;
  if (store?.ok === false) return store;
  const contents = await contentsOf(context, [definition.artifacts]);
  const files = contents.ok ? filled(definition.artifacts, contents.value, "artifacts") : contents;
  if (!files.ok) return files;
  const { host, origin } = new URL(context.request.url);
  const own = `${isDownloadable(origin) ? origin : `https://${host}`}/api/v1/files/`;
  const artifacts = Object.entries(files.value).map(([name, file]) => [
    name,
    { ...file, url: file.url || own + file.file_id },
  ]);
  return { ok: true, value: { ...definition, artifacts: Object.fromEntries(artifacts) } };
}

/** Lists and finds stored files. */

import type { ListedFile } from "../../api/files.ts";
import type { List } from "../../api/tasks.ts";
import { json, query } from "../../client/paths.ts";
import { PART_OF_ID, partOf } from "../model/search.ts";
import { channel } from "./session.ts";

const PAGE = 100;

interface FileFilter {
  readonly id?: string | undefined;
  readonly sha256?: string | undefined;
  /** A name, or a part of an ID or hash. The API can't search for those, so we filter its pages. */
  readonly text?: string | undefined;
}

function isCalled(text: string, { name, file_id, sha256 }: ListedFile): boolean {
  return name === text || (PART_OF_ID.test(text) && [file_id, sha256].some(partOf(text)));
}

/**
 * Reads the next page that isn't empty. A page is empty if none of the files that it scanned matches.
 *
 * @param pages How many pages to read at most.
 */
async function readPage(
  {
    id,
    sha256,
    text,
    ...place
  }: FileFilter & { readonly order?: "newest"; readonly cursor?: string | undefined },
  signal?: AbortSignal,
  pages = Infinity,
): Promise<List<ListedFile>> {
  const path = `/api/v1/files${query({ id, sha256, ...place, limit: PAGE, consistency: "stale" })}`;
  const page = await json<List<ListedFile>>(
    await channel.peek()({ method: "GET", path, signal, retry_for_ms: 0 }),
  );
  const items = page.items.filter((file) => text === undefined || isCalled(text, file));
  if (items.length > 0 || page.next_cursor === undefined || pages <= 1) return { ...page, items };
  return readPage({ id, sha256, text, ...place, cursor: page.next_cursor }, signal, pages - 1);
}

/** Reads a page of files, newest first. */
export function listFiles(
  filter: FileFilter,
  cursor: string | undefined,
  signal?: AbortSignal,
  pages?: number,
): Promise<List<ListedFile>> {
  return readPage({ ...filter, order: "newest", cursor }, signal, pages);
}

/** Returns the first matching files. */
export async function findFiles(filter: FileFilter, signal?: AbortSignal): Promise<readonly ListedFile[]> {
  return (await readPage(filter, signal)).items;
}

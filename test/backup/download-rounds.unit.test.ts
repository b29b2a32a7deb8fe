/** Tests when a backup gives up on its downloads, with scripted attempts and a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type AttemptOptions, inRounds } from "../../cli/backup/download-rounds.ts";
import { noResponse } from "../../src/client/errors.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"] }));
afterEach(() => void vi.useRealTimers());

const fileOf = (id: string, bytes = 10) => ({ file_id: id, bytes }) as FileRecord;
const filesOf = (count: number) => Array.from({ length: count }, (_, nth) => fileOf(`${nth}`));

function failAfter(ms: number) {
  vi.setSystemTime(Date.now() + ms);
  return noResponse("it stalled");
}

test("a few slow failures don't keep the other files from being tried", async () => {
  const bad = new Set<FileRecord>();
  const absent = await inRounds(filesOf(100), new Set(), async (file) => {
    if (bad.size < 30) bad.add(file);
    return bad.has(file) ? failAfter(60_000) : undefined;
  });
  expect(new Set(absent.keys())).toEqual(new Set([...bad].map(({ file_id }) => file_id)));
});

test("a file that wasn't tried isn't reported with another file's error", async () => {
  const tried = new Set<string>();
  const absent = await inRounds(filesOf(100), new Set(), async ({ file_id }) => {
    tried.add(file_id);
    return failAfter(60_000);
  });
  expect([absent.size, tried.size < 60]).toEqual([100, true]);
  for (const [fileId, reason] of absent)
    expect(String(reason)).toContain(tried.has(fileId) ? "it stalled" : "wasn't tried");
});

test("a large file can still resume its download after a failure", async () => {
  const attempt = async (_: FileRecord, { retry_for_ms }: AttemptOptions) =>
    retry_for_ms ? undefined : failAfter(100_000);
  expect(await inRounds([fileOf("large", 2 ** 32)], new Set(), attempt)).toEqual(new Map());
});

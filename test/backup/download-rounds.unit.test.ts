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

test.for([
  // The client's default is two minutes.
  { failures: 1, retryMs: undefined },
  { failures: 4, retryMs: 2_000 },
])("after $failures failures, a large file has $retryMs ms to resume", async ({ failures, retryMs }) => {
  const periods: (number | undefined)[] = [];
  const attempt = async (_: FileRecord, { retry_for_ms }: AttemptOptions) =>
    periods.push(retry_for_ms) <= failures ? failAfter(1_000) : undefined;
  const files = Array.from({ length: failures }, (_, nth) => fileOf(`${nth}`, 2 ** 32));
  expect(await inRounds(files, new Set(), attempt)).toEqual(new Map());
  expect(periods.slice(failures)).toEqual(files.map(() => retryMs));
});

test("files that were skipped come first once the store serves one again", async () => {
  const bad = new Set<FileRecord>();
  const recovered = Promise.withResolvers<undefined>();
  let slow: FileRecord | undefined;
  const absent = await inRounds(filesOf(100), new Set(), async (file) => {
    slow ??= file;
    if (file === slow) return recovered.promise;
    if (bad.size < 60 && bad.add(file).size === 48) setImmediate(() => recovered.resolve(undefined));
    return bad.has(file) ? failAfter(2_500) : undefined;
  });
  expect(absent.size).toBe(bad.size);
});

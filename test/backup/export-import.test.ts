/** Tests `troika export` and `troika import`, and what readers of operations see after a restore. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { type Cluster, event, ready, startCluster } from "../cluster/harness.ts";

const OPERATION = { type: "noted", payload: "Grüße" };

let source: Cluster;
let target: Cluster;
let third: Cluster;
let backup: string;
/** The cursor of each operation, by its id. */
const cursors: Record<string, number> = { start: 0 };

async function put({ url }: Cluster, id: string): Promise<void> {
  cursors[id] = (await createClient({ url }).operations.put(id, OPERATION)).log_index;
}

/** The ids of the operations after `from`, up to `last`. */
async function read({ url }: Cluster, from: string, last: string): Promise<string> {
  const ids: string[] = [];
  for await (const { operation_id, payload } of createClient({ url }).operations.committed({
    after: cursors[from] ?? -1,
    onGap() {},
  })) {
    expect(payload).toBe(OPERATION.payload);
    ids.push(operation_id);
    if (operation_id === last) break;
  }
  return ids.join(" ");
}

beforeAll(async () => {
  const one = () => startCluster({ variables: { REPLICAS: "1", BENCH: "on" } });
  [source, target, third] = await Promise.all([one(), one(), one()]);
  await Promise.all([source, target, third].map(ready));
  backup = join(source.directory, "my backup.jsonl");
  for (const id of ["a", "b", "c"]) {
    // In total, this produces more lines than fit in one import request.
    const items = Array.from({ length: 350 }, (_, nth) => ({
      circuit: "noop",
      input: { data: `${id}${nth}` },
    }));
    await source.post("/api/v1/tasks/batch", { items });
    await source.post("/events", event("Between", {}));
    await put(source, id);
  }
  await troika("export", backup, "--url", source.url);
  await put(source, "lost");
});
afterAll(() => Promise.all([source, target, third].map((cluster) => cluster.stop())));

test("an export is readable only by its owner, and a failed export doesn't overwrite it", async () => {
  const before = [readFileSync(backup, "utf8"), readdirSync(source.directory)];
  await expect(troika("export", backup, "--url", `${source.url}/wrong`)).rejects.toThrow("The export failed");
  expect([readFileSync(backup, "utf8"), readdirSync(source.directory)]).toEqual(before);
  expect(statSync(backup).mode & 0o777).toBe(0o600);
});

test("nothing is imported from a truncated or missing file", async () => {
  const file = `${backup}.cut`;
  await expect(troika("import", file, "--url", target.url)).rejects.toThrow("doesn't exist");
  writeFileSync(file, readFileSync(backup, "utf8").split("\n").slice(0, 20).join("\n"));
  await expect(troika("import", file, "--url", target.url)).rejects.toThrow(
    /truncated after line 20.*earlier backup/,
  );
  const directory = `${backup}.directory`;
  const previous = `${directory}/generations/0000001-2026-01-01T000000Z-abc`;
  mkdirSync(previous, { recursive: true });
  for (const [content, cause] of [
    [readFileSync(backup, "utf8").slice(0, -5), "is truncated"],
    ["", "is empty"],
    ['{\n  "threshold": 1\n}', "is not a Troika export"],
  ] as const) {
    writeFileSync(`${directory}/backup.jsonl`, content);
    const importing = troika("import", directory, "--url", target.url);
    await expect(importing).rejects.toThrow(cause);
    await expect(importing).rejects.toThrow(previous);
  }
  expect((await target.json("/events")).body.count).toBe(0);
});

test("a cursor from before the export resumes at the right operation, even if its reader is waiting during the import", async () => {
  const waiting = read(target, "a", "d");
  const text = readFileSync(backup, "utf8");
  const half = text.slice(0, text.lastIndexOf('{"type":"operation"'));
  await expect(createClient({ url: target.url }).cluster.import(half)).rejects.toThrow("is truncated");
  const during = read(target, "a", "d");
  expect(await read(target, "start", "b")).toBe("a b");

  writeFileSync(`${backup}.windows`, `\ufeff${text.replaceAll("\n", "\r\n")}\r\n`, "utf16le");
  const { output } = await troika("import", `${backup}.windows`, "--url", target.url);
  expect(output.split("\n")[0]).toBe(`Imported all ${text.split("\n").length - 1} lines.`);
  await put(target, "d");
  expect(await Promise.all([waiting, during])).toEqual(["b c d", "b c d"]);

  await target.restart();
  await put(target, "e");
  const continued = await Promise.all(["start", "b", "lost", "d"].map((from) => read(target, from, "e")));
  expect(continued).toEqual(["a b c d e", "c d e", "d e", "e"]);
});

test("all routes report the same log index for an operation, and a pre-restore cursor for system events is rejected", async () => {
  const { operations } = createClient({ url: target.url });
  const { log_index } = await operations.put("f", OPERATION, { wait: 0 });
  const send = (id: string) =>
    target.json(`/api/v1/operations/${id}`, { method: "PUT", body: JSON.stringify(OPERATION) });
  const responses = [await send("f"), await send("g")];
  expect(responses.map(({ headers }) => headers.get("idempotency-replayed"))).toEqual(["true", null]);
  const indexes: number[] = [];
  for await (const operation of operations.export()) indexes.push(operation.log_index);
  expect(indexes).toEqual([
    ...Array.from("abcde", (id) => cursors[id]),
    log_index,
    responses[1]?.body.log_index,
  ]);
  const { status, body } = await target.json(`/events?include=system&after=${cursors.b}.0`);
  expect([status, body.detail]).toEqual([410, expect.stringContaining("continue with after=")]);
});

test("an import accepts blank lines, and cursors survive a second restore", async () => {
  const text = await (await target.fetch("/api/v1/cluster/export")).text();
  const { status, body } = await third.post("/api/v1/cluster/import", `\n${text.replace("\n", "\n \r\n")}\n`);
  expect([status, body.done]).toEqual([200, true]);
  await put(third, "h");
  expect([await read(third, "b", "h"), await read(third, "e", "h")]).toEqual(["c d e f g h", "f g h"]);
});

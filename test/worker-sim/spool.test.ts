/** What the spool keeps and drops. test/fleet has it in pools that are killed. */
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { type ClientOptions, createClient } from "../../src/client/index.ts";
import { deliverSpool } from "../../worker-sim/pool/delivery.ts";
import { openSpool } from "../../worker-sim/pool/spool.ts";
import { failing, scriptedServer } from "../client/scripted-server.ts";

const RESULT = {
  worker_id: "w",
  task_id: "t",
  lease_id: "t.1",
  proof: { a: "marked" },
  public_inputs: [],
  duration_ms: 1,
};
const { signal } = new AbortController();
let directory: string;
let logged: string[];
const log = (message: string) => void logged.push(message);
const start = (options: ClientOptions & { readonly url: string }) =>
  deliverSpool({ client: createClient(options), log, signal }, openSpool(directory, [options.url], log));

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "troika-spool-"));
  logged = [];
  return () => rmSync(directory, { recursive: true });
});

test("a result leaves only with an answer of its own cluster, and no other sees it", async () => {
  const own = await scriptedServer(failing(409, "lease-superseded", false));
  const other = await scriptedServer(failing(404, "lease-unknown", false));
  await openSpool(directory, [own.url], log).put(RESULT);
  await start({ url: other.url });
  expect(other.seen.map(({ body }) => body.includes("marked"))).toEqual([false]);
  await start({ url: own.url, token: "two\nlines" });
  expect(readdirSync(directory)).toHaveLength(1);
  await start({ url: own.url });
  expect(own.seen.map(({ body }) => JSON.parse(body))).toMatchObject([
    { worker_id: "w", proof: RESULT.proof },
  ]);
  expect(readdirSync(directory)).toEqual([]);
});

test("the file of a result is moved into the spool, is private, and leaves with it", async () => {
  const output = join(directory, "receipt");
  writeFileSync(output, "bytes");
  const spool = openSpool(directory, [], log);
  await spool.put({ ...RESULT, output });
  expect(readdirSync(directory).map((name) => statSync(join(directory, name)).mode & 0o777)).toEqual([
    0o600, 0o600,
  ]);
  for await (const left of spool.left()) {
    expect(readFileSync(left.output ?? "", "utf8")).toBe("bytes");
    await spool.remove(left);
  }
  expect(readdirSync(directory)).toEqual([]);
});

test("a damaged result is reported and removed when it is old; other files are left alone", async () => {
  for (const name of [`${"0".repeat(32)}.json`, "notes.json"]) {
    writeFileSync(join(directory, name), "{");
    utimesSync(join(directory, name), 0, 0);
  }
  await start(await scriptedServer());
  expect([logged, readdirSync(directory)]).toEqual([["the spool has a problem"], ["notes.json"]]);
});

test("a spool that cannot be written warns once, and the result goes on", async () => {
  writeFileSync(join(directory, "file"), "");
  const spool = openSpool(join(directory, "file", "spool"), [], log);
  for (const _ of [1, 2]) {
    expect(await spool.put(RESULT)).toEqual(RESULT);
    await spool.remove(RESULT);
  }
  expect(logged).toEqual([expect.stringContaining("SPOOL_DIR")]);
});

test("what a full disk has cut off leaves with its result", async () => {
  const spool = openSpool(directory, [], log);
  await spool.put(RESULT);
  const [name = ""] = readdirSync(directory);
  writeFileSync(join(directory, name.replace("json", "partial")), "{");
  await spool.remove(RESULT);
  expect(readdirSync(directory)).toEqual([]);
});

test("another's file that cannot be read does not hide the results", async () => {
  const spool = openSpool(directory, [], log);
  await spool.put(RESULT);
  symlinkSync("loop", join(directory, "loop"));
  expect((await spool.left()[Symbol.asyncIterator]().next()).value).toMatchObject(RESULT);
});

/** Tests the order in which `submit --each` flushes and renames a result, and what a failed save leaves. */
import { existsSync, mkdtempSync, promises, readdirSync, rmSync, statSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { duplicateSecretIn } from "../../cli/submit/duplicate-secret.ts";
import { ResultDirectory } from "../../cli/submit/result-directory.ts";
import { eventually } from "../support/eventually.ts";

const FILES = new Map([
  ["proof.json", "{}"],
  ["public.json", "[]"],
]);
const NAMES = Array.from({ length: 16 }, (_, nth) => String(nth));

async function newDirectory() {
  const root = mkdtempSync(join(tmpdir(), "troika-results-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const results = new ResultDirectory(join(root, "out"));
  await results.create();
  return {
    root,
    results,
    save: (name: string) => results.saveFiles({ name, digest: "d", task_id: name }, FILES),
  };
}

/** Runs `around` in place of each flush. */
function wrapFlushes(around: (path: string, flush: () => Promise<void>) => Promise<void>): void {
  const { open } = promises;
  const spy = vi.spyOn(promises, "open").mockImplementation(async (path, ...rest) => {
    const file = await open(path, ...rest);
    const flush = file.sync.bind(file);
    return Object.assign(file, { sync: () => around(String(path), flush) });
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
}

test("concurrent results are on disk before they get their names, and so are the names afterward", async () => {
  const { root, results, save } = await newDirectory();
  // A directory's flush covers only the entries that it had when the flush began.
  const durable = new Set<string>();
  const beforeRename = new Map(NAMES.map((name) => [name, new Set<string>()]));
  let others: Promise<unknown> | undefined;
  wrapFlushes(async (path, flush) => {
    const entries = /\.(json|hash)$/.test(path) ? undefined : readdirSync(path);
    const at = relative(root, path);
    if (at === "out" && others === undefined) {
      // Rename the other results while the first one's name is being flushed.
      others = Promise.all(NAMES.slice(1).map(check));
      await eventually("all are renamed", async () =>
        NAMES.every((name) => existsSync(results.pathOf(name))),
      );
    }
    await flush();
    for (const fact of entries?.map((entry) => `${at} has ${entry}`) ?? [at]) durable.add(fact);
    for (const name of NAMES) if (!existsSync(results.pathOf(name))) beforeRename.set(name, new Set(durable));
  });
  const check = async (name: string): Promise<void> => {
    await save(name);
    expect(durable).toContain(`out has ${name}`);
    expect([...(beforeRename.get(name) ?? [])]).toEqual(
      expect.arrayContaining([
        ...[...FILES.keys()].flatMap((file) => [
          `out/.${name}.partial/${file}`,
          `out/.${name}.partial has ${file}`,
        ]),
        `out.troika-each/${name}.hash`,
        `out.troika-each has ${name}.hash`,
      ]),
    );
  };
  await check("0");
  await others;
});

test("a result that can't be flushed isn't saved, and leaves nothing among the results", async () => {
  const { root, save } = await newDirectory();
  wrapFlushes((path, flush) => (path.endsWith("proof.json") ? Promise.reject(new Error("full")) : flush()));
  await expect(save("1")).rejects.toThrow("full");
  expect(readdirSync(join(root, "out"))).toEqual([]);
});

test("the secret's name is on disk before any input is sealed with it", async () => {
  const { results } = await newDirectory();
  const flushed: string[] = [];
  wrapFlushes((path, flush) => {
    flushed.push(...readdirSync(path));
    return flush();
  });
  const secret = await duplicateSecretIn(results.records);
  expect(flushed).toEqual(["key", ".gitignore", "duplicate-secret"]);
  expect(await duplicateSecretIn(results.records)).toBe(secret);
});

test("runs that start together get the secret that a rerun finds, even without hard links", async () => {
  const { results } = await newDirectory();
  const { writeFile } = promises;
  const spies = [
    vi.spyOn(promises, "link").mockRejectedValue(Object.assign(new Error(), { code: "EPERM" })),
    // All runs find no secret, and all but one write theirs only after that one has returned.
    vi
      .spyOn(promises, "writeFile")
      .mockImplementationOnce(writeFile)
      .mockImplementation((...given) => Promise.race(runs).then(() => writeFile(...given))),
  ];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
  const runs = NAMES.map(() => Promise.resolve(results.records).then(duplicateSecretIn));
  const secrets = await Promise.all(runs);
  expect(new Set(secrets)).toEqual(new Set([await duplicateSecretIn(results.records)]));
  expect(readdirSync(results.records).filter((name) => name.includes("secret"))).toEqual([
    "duplicate-secret",
  ]);
  expect(statSync(join(results.records, "duplicate-secret", "key")).mode & 0o777).toBe(0o600);
});

/**
 * Yarn's default linker, Plug'n'Play, replaces much of `node:fs` with its own incomplete version. These tests
 * run our sources with that version, as a real Yarn generates it. They don't test module resolution.
 */
import { execFile } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../testing/index.ts";

const YARN = "@yarnpkg/cli-dist@4.19.0";
const directory = mkdtempSync(join(tmpdir(), "troika-yarn-"));
const at = (name: string) => join(directory, name);
let cluster: TestCluster;

async function run(command: string, ...args: string[]): Promise<string> {
  const yarn = { YARN_ENABLE_TELEMETRY: "0", YARN_GLOBAL_FOLDER: at("global") };
  const env = { ...process.env, ...yarn, TROIKA_URL: cluster.url };
  return (await promisify(execFile)(command, args, { cwd: directory, env })).stdout.trim();
}
const node = (...args: string[]) => run(process.execPath, "--require", at(".pnp.cjs"), ...args);
const troika = (...args: string[]) => node(resolve("cli/main.ts"), ...args);

/** Runs `code` with one export of a source file in scope. */
const withExport = (name: string, file: string, code: string) =>
  node("--input-type=module", "-e", `import { ${name} } from ${JSON.stringify(resolve(file))}; ${code}`);

beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await cluster.client.circuits.put("job", { system: "external" });
  writeFileSync(at("package.json"), "{}");
  writeFileSync(at("yarn.lock"), "");
  await run("npm", "install", "--prefix", at("tool"), "--no-audit", "--prefer-offline", YARN);
  await run(at("tool/node_modules/.bin/yarn"), "install", "--no-immutable");
});
afterAll(async () => {
  await cluster.close();
  rmSync(directory, { recursive: true });
});

test("the client downloads a file", async () => {
  const { file_id } = await cluster.client.files.upload(Buffer.from("content"));
  const code = `await createClient({ url: "${cluster.url}" }).files.download("${file_id}", "saved")`;
  await withExport("createClient", "src/client/index.ts", code);
  expect(readFileSync(at("saved"), "utf8")).toBe("content");
});

test("a pool spools and delivers a result without warnings", async () => {
  const { task_id } = await cluster.client.tasks.submit("job", { input: {} });
  const code = `
    import { writeFile } from "node:fs/promises";
    const done = new AbortController();
    await runPool({
      url: "${cluster.url}", artifacts_dir: "cache", signal: done.signal,
      circuits: { job: ({ output }) => writeFile(output, "proof").then(() => done.abort()) },
      log: (text, fields, level) => level === "warn" && console.log(text, fields),
    });`;
  expect(await withExport("runPool", "worker-sim/pool/library.ts", code)).toBe("");
  expect((await cluster.client.tasks.get(task_id)).status).toBe("completed");
});

test("a backup saves files", async () => {
  const file = await cluster.client.files.upload(Buffer.from("input"));
  await cluster.client.tasks.submit("job", { files: { file }, requires: { pool: "none" } });
  await troika("backup", "backup");
  const [part = ""] = globSync(at(`backup/files/**/${file.file_id}/*`));
  expect(readFileSync(part, "utf8")).toBe("input");
});

test("submit --each saves a result", async () => {
  const code = `
    import { writeFile } from "node:fs/promises";
    const result = { name: "one", digest: "d", task_id: "t" };
    const results = new ResultDirectory("results");
    await results.create();
    await results.save(result, (path) => writeFile(path + "/proof", "proof"));`;
  await withExport("ResultDirectory", "cli/submit/result-directory.ts", code);
  expect(readFileSync(at("results/one/proof"), "utf8")).toBe("proof");
});

test("a pool caches a key's derived points", async () => {
  const code = `
    const { cache } = await openStorage({ urls: [], artifacts_dir: "cache" }, {}, console.log);
    await cache.attempt(async () => ({}));
    await cache.derived.save("derived", 2, [Buffer.from("a"), Buffer.from("b")].values());
    await cache.close();`;
  await withExport("openStorage", "worker-sim/pool/storage.ts", code);
  expect(readFileSync(at("derived"), "utf8")).toBe("ab");
});

test("a file's header is read", async () => {
  writeFileSync(at("script"), "#!/missing/shell\n", { mode: 0o755 });
  const code = 'console.log(await findStartError("./script"))';
  expect(await withExport("findStartError", "worker-sim/commands/startable.ts", code)).toContain(
    "/missing/shell",
  );
});

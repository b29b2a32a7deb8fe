/**
 * For each common mistake, the error must start with the cause and suggest a fix that works from the command
 * line.
 */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { submit } from "../../cli/commands/submit.ts";
import { submitEach } from "../../cli/submit/each.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { troika } from "./in-process.ts";

const directory = mkdtempSync(join(tmpdir(), "troika-mistakes-"));
let cluster: Cluster;
beforeAll(async () => {
  writeFileSync(join(directory, "token"), "hunter2");
  writeFileSync(join(directory, "key.json"), '{"protocol":"groth16","nPublic":1}');
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await ready(cluster);
});
afterAll(() => {
  rmSync(directory, { recursive: true });
  return cluster.stop();
});

const run = (line: string, url = cluster.url) =>
  troika(...line.split(" ").map((word) => word.replace("DIR", directory)), "--url", url);

test.each([
  ["submit merkel {}", 1, /^There is no circuit .*did you mean merkle\? Run `.* circuits`/i],
  ["submit merkle input.json", 2, /^input\.json .* @input\.json/],
  ["submit merkle @missing.json", 1, /^missing\.json doesn't exist\.$/],
  ["submit merkle {salt:hunter2}", 2, /need double quotes.*single quotes/],
  ["submit merkle {salt: hunter2}", 2, /single quotes/],
  ["submit merkle --file input.json", 2, /NAME=PATH/],
  ["submit merkle --each missing --no-wait", 1, /^missing doesn't exist\.\nNothing was submitted/],
  ["submit @input.json merkle", 2, /name must come before/],
  ["submit --circuit merkle {}", 2, /Pass the circuit as an argument/],
  ["submit merkle @a.json @b.json", 2, /--each/],
  ["submit merkle @/dev/null", 2, /is empty/],
  ["submit merkle --each @missing --no-wait", 1, /^missing doesn't exist/],
  ["watch 019b --timeout 5m", 2, /number of seconds/],
  ["pool --threads 2", 2, /--concurrency/],
  ["retry --all", 2, /use a filter/],
  ["circuits add age age.wasm age.zkey", 2, /--wasm FILE --zkey FILE/],
  ["submit join --after left=019b,right=019c", 2, /Repeat it/],
  ["events --after x", 2, /a position that this command printed/],
  [`pool --identity age1${"q".repeat(58)}`, 2, /not its recipient/],
  ["events --after latest", 2, /requires -f/],
  ["submit merkle a=1 salt=hunter2", 2, /one JSON object/],
  [
    'submit merkle {"leaves":["1"]} --delay 9 --deadline 2020-01-01T00:00:00Z',
    1,
    /^--deadline [^_]*delay[^_]*$/,
  ],
  ["circuits add age @DIR/key.json", 1, /snarkjs verifying key.*--zkey/],
  ["circuits add age --gnark DIR/key.json --public a", 1, /snarkjs verifying key.*--zkey/],
  ["tasks failed", 1, /--status failed/],
  ["tasks --status done", 2, /^Invalid value 'done' for --status.*completed/],
  ["tasks --token=hunter2", 2, /TROIKA_TOKEN/],
  ["tasks --password=hunter2", 2, /'--password'/],
  ["watch xyz", 1, /^"xyz" isn't a task ID/],
  ["drain nobody", 1, /nobody.* workers`/],
  ["circuits update age", 2, /Available commands: .*add/],
  ["pool --token-file DIR", 2, /^--token-file .* is a directory\. Did you mean .*\/token\?$/],
  ["pool --token-file hunter2", 2, /^--token-file .*doesn't exist/],
  ["pool --provers-file DIR", 2, /^--provers-file .*is a directory/],
])("`troika %s` fails with a helpful error", async (line, exitCode, message) => {
  const error = await run(line).catch((thrown) => thrown);
  expect(error.message).toMatch(message);
  expect(error.message).not.toMatch(/hunter2|\/api\/v1|ENOENT|EISDIR/);
  expect(error.exitCode).toBe(exitCode);
});

test.each(["tasks", "retry"])("%s warns of a misspelled circuit in its filter", async (command) => {
  expect((await run(`${command} --status canceled --circuit merkel`)).errors).toContain("merkle?");
  expect((await run(`${command} --status failed --circuit merkle`)).errors).toBe("");
});

test("retrying a pending task doesn't claim to have requeued it", async () => {
  const [id] = (await run('submit merkle {"leaves":["2"]} --no-wait')).output.split(" ");
  expect((await run(`retry ${id}`)).output).toContain("already in the queue");
  await run(`cancel ${id}`);
  expect((await run(`retry ${id}`)).output).toContain("was requeued");
});

test("pool --try explains that redirection requires a shell when a command containing > fails", async () => {
  const circuits = { part: { run: ["cat", "{input}", ">", "{output}"] } };
  writeFileSync(join(directory, "provers.json"), JSON.stringify({ circuits }));
  await run("circuits add part --external");
  const cli = join(import.meta.dirname, "../../cli/troika.js");
  const flags = ["--provers-file", "provers.json", "--artifacts-dir", "cache", "--url", cluster.url];
  const trial = promisify(execFile)(process.execPath, [cli, "pool", "--try", "part", ...flags], {
    cwd: directory,
    env: { ...process.env, TMPDIR: directory },
  });
  await expect(trial).rejects.toThrow('without a shell, so ">"');
});

test("connecting to an HTTP cluster with https:// suggests http://", async () => {
  await expect(run("submit merkle {} --timeout 1", cluster.url.replace("http:", "https:"))).rejects.toThrow(
    /doesn't use HTTPS.*http:\/\//,
  );
});

test.each(["tasks", "workers", "circuits"])(
  "`%s list` is an alias for the plain command",
  async (command) => {
    expect(await run(`${command} list`)).toEqual(await run(command));
  },
);

test("submit warns that --out is a file without waiting for the proof", async () => {
  const warn = vi.spyOn(console, "error").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const target = { url: cluster.url, state: directory, replicas: undefined, json: true };
  const task = { ...target, circuit: "merkle", input: '{"leaves":["1"]}', wait: true, timeout_ms: 100 };
  for (const out of [directory, join(directory, "token")])
    await expect(submit({ ...task, out })).rejects.toThrow("still pending");
  expect(warn.mock.calls).toEqual([[expect.stringContaining("token is a file")]]);
});

test("a tag with a comma is accepted with a warning", async () => {
  expect((await run('submit merkle {"leaves":["3"]} --tag a,b --no-wait')).errors).toContain("repeat --tag");
});

test.each([
  ["retry --status completed", "can be requeued"],
  ["cancel --status failed", "can be canceled"],
  ["delete --status pending", "can be deleted"],
])("%s explains why nothing matches", async (line, fact) => {
  expect((await run(line)).errors).toContain(fact);
});

test("an error from --each mentions a flag only if the invalid value came from that flag", async () => {
  const log = vi.spyOn(console, "log").mockImplementation(() => {});
  onTestFinished(() => log.mockRestore());
  const deadline = "2020-01-01T00:00:00Z";
  const each = join(directory, "late.jsonl");
  writeFileSync(each, JSON.stringify({ input: { leaves: ["1"] }, deadline }));
  const target = { url: cluster.url, state: directory, replicas: undefined, json: false };
  const options = {
    ...target,
    circuit: "merkle",
    each,
    input: undefined,
    wait: false,
    timeout_ms: undefined,
  };
  for (const flags of [{}, { deadline }])
    await expect(submitEach({ ...options, ...flags })).rejects.toThrow("1 of 1");
  expect(log.mock.calls.join().match(/\S*deadline/g)).toEqual(["deadline", "--deadline"]);
});

test("submit advises starting a pool only once", async () => {
  const log = vi.spyOn(console, "log").mockImplementation(() => {});
  onTestFinished(() => log.mockRestore());
  const target = { url: cluster.url, state: directory, replicas: undefined, json: false };
  const task = { ...target, circuit: "merkle", input: '{"leaves":["4"]}', wait: true, timeout_ms: 100 };
  await expect(submit(task)).rejects.toThrow("still pending");
  expect(log.mock.calls.join().match(/Start one/g)).toHaveLength(1);
});

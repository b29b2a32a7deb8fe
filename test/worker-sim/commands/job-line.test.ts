/** Tests what the `{job}` and `{files}` placeholders expand to. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type FileServer, startFileServer } from "../artifacts/file-server.ts";
import { scriptedProvers, TASK } from "./scripted-provers.ts";

const { serve } = scriptedProvers();
let server: FileServer;
beforeAll(async () => {
  server = await startFileServer();
});
afterAll(() => server.close());

function stored(content: string) {
  const sha256 = createHash("sha256").update(content).digest("hex");
  server.files.set(`/${sha256}`, Buffer.from(content));
  return { url: `${server.url}/${sha256}`, sha256, bytes: content.length };
}

const REPORTS = `
  const { readdirSync, readFileSync, writeFileSync } = require("node:fs");
  require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
    const job = JSON.parse(line);
    const read = (path) => readFileSync(path, "utf8");
    const seen = { job, input: read(job.input), files: readdirSync(job.files), key: read(job.artifacts.key) };
    writeFileSync(job.output, JSON.stringify(seen));
    console.log("{}");
  });`;

test("{job} expands to one line of JSON with the task's ID and file paths", async () => {
  const entry = { run: [process.execPath, "-e", REPORTS], job: "{job}" };
  const prover = serve(entry, { artifacts: { key: stored("a key"), wasm: stored("no witness") } });
  for (const files of [{}, { trace: stored("a trace") }]) {
    const { output = "" } = await prover.prove({ ...TASK, files });
    const path = (name: string) => expect.stringMatching(new RegExp(`^/.*/${name}$`));
    expect(JSON.parse(readFileSync(output, "utf8"))).toEqual({
      job: {
        task_id: "task-1",
        input: path("input.json"),
        files: path("files"),
        artifacts: { key: path("\\w+"), wasm: path("\\w+") },
        output: path("output"),
        proof: path("proof.json"),
        public: path("public.json"),
      },
      input: '{"n":1}',
      files: Object.keys(files),
      key: "a key",
    });
  }
});

test("a command for a verified circuit can accept task files through {job} alone", async () => {
  const run = ["/bin/sh", "-c", `while read -r _; do echo '{"seal":"0x01","journal":"0x"}'; done`];
  const prover = serve({ run, job: "{job}" }, { system: "risc0" });
  const { proof } = await prover.prove({ ...TASK, files: { trace: stored("a trace") } });
  expect(proof).toMatchObject({ seal: "0x01" });
});

test("an artifact named job takes precedence over the {job} placeholder", async () => {
  const prover = serve({ run: ["cp", "{job}", "{output}"] }, { artifacts: { job: stored("a file") } });
  const { output = "" } = await prover.prove(TASK);
  expect(readFileSync(output, "utf8")).toBe("a file");
});

test("{files} is an empty directory for a task without files", async () => {
  const script = 'ls -A "$0" > "$1" && echo end >> "$1"';
  const { output = "" } = await serve({ run: ["/bin/sh", "-c", script, "{files}", "{output}"] }).prove(TASK);
  expect(readFileSync(output, "utf8")).toBe("end\n");
});

test("a command never receives a blank that circom would read as 0", async () => {
  const wasm = { url: `${server.url}/wasm`, sha256: "0".repeat(64), bytes: 1 };
  const prover = serve({ run: ["cat", "{input}"] }, { system: "groth16", artifacts: { wasm } });
  await expect(prover.prove({ ...TASK, input: { salt: "" } })).rejects.toMatchObject({
    code: "invalid-input",
    message: expect.stringContaining("input.salt is blank"),
  });
});

test("a command that reads the input file itself never receives a blank either", async () => {
  const run = ["sh", "-c", "exit 3", "{file:input}"] as const;
  const prover = serve({ run: [...run] }, { system: "groth16", artifacts: { wasm: stored("a wasm") } });
  const prove = (content: string) => prover.prove({ ...TASK, files: { input: stored(content) } });
  for (const content of ['{"salt":""}', '{"salt":[" "]}', '{"salt":"\\t"}'])
    await expect(prove(content)).rejects.toMatchObject({
      code: "invalid-input",
      message: expect.stringMatching(/input\.salt.* is blank/),
    });
  for (const content of ['{"salt":"0"}', 'a format of its own: ""'])
    await expect(prove(content)).rejects.toMatchObject({ code: "exit-3" });
});

/** Runs the operations of ../driver.ts with the JavaScript client. */
import { writeFile } from "node:fs/promises";
import { extname } from "node:path";
import { createInterface } from "node:readline";
import { ClientError, createClient, ExactNumber, type StoredFile } from "../../../src/client/index.ts";
import { tokenFile } from "../../../worker-sim/pool/token-file.ts";
import type { Answer, Operation, Request } from "../driver.ts";

const { TROIKA_URL = "", TROIKA_TOKEN = "", TROIKA_TOKEN_FILE } = process.env;
const { tasks, files } = createClient({
  url: TROIKA_URL,
  token: TROIKA_TOKEN_FILE ? tokenFile(TROIKA_TOKEN_FILE) : TROIKA_TOKEN,
  retry_for_ms: Number(process.argv[2]),
});

const exact = (_: string, value: unknown, { source = "" }: { source?: string } = {}) =>
  typeof value === "number" ? new ExactNumber(source) : value;

async function bodyOf({ input = "{}", files: paths, ...options }: Request) {
  const named: Record<string, StoredFile & { extension?: string }> = {};
  for (const [name, path] of Object.entries(paths ?? {}))
    named[name] = { ...(await files.upload(path)), ...(extname(path) && { extension: extname(path) }) };
  return { input: JSON.parse(input, exact), ...(paths && { files: named }), ...options };
}

async function run(op: Operation): Promise<unknown> {
  switch (op.do) {
    case "submit":
      return (await tasks.submit(op.circuit, await bodyOf(op.request))).task_id;
    case "batch": {
      const items = [];
      for (const request of op.requests) items.push({ circuit: op.circuit, ...(await bodyOf(request)) });
      return (await tasks.batch(items)).items.map((item) =>
        "task_id" in item
          ? { value: item.task_id }
          : { error: { ...item.problem, message: item.problem.detail } },
      );
    }
    case "wait": {
      const task = await tasks.wait(op.id, { timeout_ms: op.timeout_ms });
      if (task.status !== "completed")
        throw Object.assign(new Error(task.error), { status: task.waiting ? "timeout" : task.status });
      if (task.verified === undefined) await writeFile(op.path, JSON.stringify(task));
      else await files.download((task.proof as StoredFile).file_id, op.path);
      return task.public_inputs;
    }
    case "cancel":
    case "retry":
      return tasks[op.do](op.id);
    case "upload":
      return files.upload(op.path);
    case "download":
      return files.download(op.file.file_id, op.path);
    case "call":
      throw new Error("this client has a method for each route");
  }
}

function failure(error: Error & { status?: string }): Answer {
  const { code, retryable } = error instanceof ClientError ? error : { code: error.status, retryable: false };
  return { error: { code: code ?? "local", message: error.message, retryable } };
}

for await (const line of createInterface({ input: process.stdin }))
  console.log(JSON.stringify(await run(JSON.parse(line)).then((value) => ({ value }), failure)));

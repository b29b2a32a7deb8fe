/** The test driver for the JavaScript client. It implements the operations defined in ../driver.ts. */
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { extname } from "node:path";
import { createInterface } from "node:readline";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { ClientError, createClient, ExactNumber, type StoredFile } from "../../../src/client/index.ts";
import { stall } from "../../../src/client/stalls.ts";
import { tokenFile } from "../../../worker-sim/pool/connection/token-file.ts";
import type { DriverResponse, Operation, Request } from "../driver.ts";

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

async function waitMany(ids: readonly string[], later: readonly string[]) {
  const first = Promise.withResolvers<void>();
  async function* all() {
    yield* ids;
    if (later.length > 0) await first.promise;
    yield* later;
  }
  const ended = [];
  for await (const { task_id, status } of tasks.waitMany(all())) {
    ended.push({ id: task_id, status });
    first.resolve();
  }
  return ended;
}

const asTexts = (value: unknown): unknown => (Array.isArray(value) ? value.map(asTexts) : String(value));

function abortedBy(path: string): AbortSignal {
  const controller = new AbortController();
  void (async () => {
    while (!existsSync(path)) await sleep(10);
    controller.abort(Object.assign(new Error("canceled"), { status: "interrupted" }));
  })();
  return controller.signal;
}

async function run(op: Operation): Promise<unknown> {
  switch (op.do) {
    case "submit":
      return (await tasks.submit(op.circuit, await bodyOf(op.request))).task_id;
    case "submit_new": {
      const { task_id, status } = await tasks.submit(op.circuit, await bodyOf(op.request));
      return { id: task_id, existed: status === "cached" };
    }
    case "submit_bytes": {
      const named: Record<string, object> = {};
      // This client never uploads for a submission, so the mistake that it can notice is to attach the bytes themselves.
      for (const [name, hex] of Object.entries(op.files))
        named[name] = op.request?.sealed
          ? Buffer.from(hex, "hex")
          : await files.upload(Buffer.from(hex, "hex"));
      return (await tasks.submit(op.circuit, { ...op.request, files: named })).task_id;
    }
    case "reuse": {
      const input = { id: op.id, amount: 0 };
      const submissions = op.amounts.map((amount) => {
        input.amount = amount;
        return tasks.submit(op.circuit, { input });
      });
      return (await Promise.all(submissions)).map(({ task_id }) => task_id);
    }
    case "batch": {
      const items = [];
      for (const request of op.requests) items.push({ circuit: op.circuit, ...(await bodyOf(request)) });
      return (await tasks.batch(items)).items.map((item) =>
        "task_id" in item
          ? { value: item.task_id }
          : { error: { ...item.problem, message: item.problem.detail, fields: item.problem.errors } },
      );
    }
    case "wait": {
      const task = await tasks.wait(op.id, { timeout_ms: op.timeout_ms });
      if (task.status !== "completed")
        throw Object.assign(new Error(task.error), {
          status: task.waiting ? "timeout" : task.status,
          error_code: task.error_code,
        });
      if (task.verified === undefined) await writeFile(op.path, JSON.stringify(task));
      else await files.download((task.proof as StoredFile).file_id, op.path);
      return task.public_inputs;
    }
    case "wait_many":
      return waitMany(op.ids, op.later);
    case "wait_each":
      return Promise.all(op.ids.map(async (id) => (await tasks.wait(id)).status));
    case "calldata":
      return asTexts(await tasks.calldata(op.id));
    case "list": {
      const ids = [];
      for await (const { task_id } of tasks.listAll(op.filter)) ids.push(task_id);
      return ids;
    }
    case "cancel":
    case "retry":
    case "delete":
      return tasks[op.do](op.id);
    case "upload":
      return files.upload(op.path, op.cancel_on ? { signal: abortedBy(op.cancel_on) } : {});
    case "download":
      return files.download(op.file.file_id, op.path);
    case "submit_upload":
      return (await tasks.submit(op.circuit, { files: { a: op.file } })).task_id;
    case "upload_bytes":
      return files.upload(Buffer.from(op.hex, "hex"));
    case "read": {
      const { proof } = await tasks.get(op.id);
      return (await buffer(files.read((proof as StoredFile).file_id))).toString("hex");
    }
    case "stall_after":
      stall.ms = op.ms;
      return;
    case "call":
      throw new Error("this client has a method for each route");
  }
}

function failure(error: Error): DriverResponse {
  const { message, status = "local", error_code } = error as Error & { status?: string; error_code?: string };
  if (!(error instanceof ClientError))
    return { error: { code: status, message, retryable: false, error_code } };
  return { error: { code: error.code, message, retryable: error.retryable, fields: error.errors } };
}

for await (const line of createInterface({ input: process.stdin }))
  console.log(JSON.stringify(await run(JSON.parse(line)).then((value) => ({ value }), failure)));

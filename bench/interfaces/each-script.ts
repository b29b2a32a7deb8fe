/**
 * The baseline for `submit --each`: a short script that submits with `batch`, waits with `waitMany`, and flushes
 * the same result files. Unlike the command, it can't resume, and its results aren't atomic.
 */
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createClient, type StoredFile } from "../../src/client/index.ts";
import type { Sealing } from "../../src/client/sealed.ts";
import { forEachConcurrently } from "../../src/util/concurrently.ts";

export interface Job {
  readonly circuit: string;
  readonly each: string;
  /** Omitted to only submit. */
  readonly out?: string;
  readonly file?: string | undefined;
  readonly sealing?: Sealing | undefined;
}

const { circuit, each, out, file, sealing }: Job = JSON.parse(process.argv[2] ?? "");
const { tasks, files } = createClient({ url: process.env.TROIKA_URL, token: process.env.TROIKA_TOKEN });
const shared = file && { files: { shared: await files.upload(file) } };
const sealer = sealing && (await import("../../src/client/sealed.ts"));
const items = [];
for (const line of (await readFile(each, "utf8")).split("\n")) {
  const input = JSON.parse(line);
  items.push({
    circuit,
    ...(sealer ? await sealer.seal(circuit, { input }, sealing) : { input, ...shared }),
  });
}
const ids = (await tasks.batch(items)).items.map((item) => {
  if ("task_id" in item) return item.task_id;
  throw new Error(item.problem.detail);
});

if (out !== undefined) {
  const ended = [];
  for await (const task of tasks.waitMany(ids)) ended.push(task);
  let key: Promise<unknown> | undefined;
  await forEachConcurrently(ended, 16, async (task) => {
    if (task.status !== "completed") throw new Error(`a task is ${task.status}`);
    const directory = join(out, task.task_id);
    await mkdir(directory, { recursive: true });
    if (task.verified !== undefined)
      return void (await files.download((task.proof as StoredFile).file_id, join(directory, "result.bin")));
    key ??= tasks.proof(task.task_id, { file: "verification_key" });
    const contents = { proof: task.proof, public: task.public_inputs, verification_key: await key };
    await Promise.all(
      Object.entries(contents).map(([name, content]) =>
        writeFile(join(directory, `${name}.json`), JSON.stringify(content, undefined, 2), { flush: true }),
      ),
    );
  });
}

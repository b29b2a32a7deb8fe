/** Creates completed tasks whose results are files. */
import type { Client, StoredFile } from "../../src/client/index.ts";
import { PARENTS_CAPABILITY } from "../../src/state-machine/graph-records.ts";
import { seededBytes } from "./inputs.ts";
import type { Stage } from "./stage.ts";

export interface FileResult {
  readonly task_id: string;
  readonly file: StoredFile;
}

/** Returns one task for each size. The tasks are deleted after the case. */
export async function fileResults(stage: Stage, sizes: readonly number[]): Promise<readonly FileResult[]> {
  const { circuits, tasks } = stage.direct;
  const name = `result-${seededBytes(4).toString("hex")}`;
  await circuits.put(name, { system: "external" });
  await tasks.batch(sizes.map((bytes, nth) => ({ circuit: name, input: { bytes, nth } })));
  stage.defer(() => tasks.bulk({ action: "delete", filter: { circuit: name } }));
  return completeWithFiles(stage.direct, name, sizes.length);
}

/** Completes tasks of an external circuit. Each result has as many bytes as the input's `bytes`. */
export async function completeWithFiles(
  { circuits, files, workers }: Client,
  name: string,
  count: number,
): Promise<readonly FileResult[]> {
  const { vk_hash } = await circuits.put(name, { system: "external" });
  await workers.register({
    worker_id: name,
    boot_id: name,
    max_concurrent_tasks: 16,
    capabilities: ["files", "external", PARENTS_CAPABILITY],
    circuits: [{ name, vk_hash }],
  });
  const results: FileResult[] = [];
  while (results.length < count) {
    const leases = await workers.pull(name, { boot_id: name, max: 16, wait: 10 });
    if (leases.length === 0) throw new Error(`the worker received no task of ${name}`);
    const complete = async ({ lease_id, task_id, input }: (typeof leases)[number]): Promise<FileResult> => {
      const file = await files.upload(seededBytes(Object(input).bytes));
      await workers.complete(lease_id, { worker_id: name, proof: file });
      return { task_id, file };
    };
    results.push(...(await Promise.all(leases.map(complete))));
  }
  return results;
}

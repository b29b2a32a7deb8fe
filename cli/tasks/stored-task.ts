/** Reads a task from a cluster export, which is the only way to retrieve its input. */
import { Problem } from "../../process/problem.ts";
import { renderCondition } from "../../src/api/render.ts";
import type { SealedInput } from "../../src/api/sealed.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import type { ExportLine } from "../../src/state-machine/export-format.ts";
import type { TaskRecord } from "../../src/state-machine/records.ts";
import type { ProofJob } from "../../worker-sim/contract/proof-job.ts";

async function recordOf(client: Client, taskId: string): Promise<TaskRecord> {
  try {
    for await (const text of client.cluster.export()) {
      const line: ExportLine | undefined = text.includes(taskId) ? JSON.parse(text) : undefined;
      if (line?.type === "task" && line.record.task_id === taskId) return line.record;
    }
  } catch (error) {
    if (!(error instanceof ClientError && error.status === 403)) throw error;
    throw new Problem(
      "Reading a task's input requires an operator or backup token. Set TROIKA_TOKEN to one.",
    );
  }
  throw new Problem(`The task ${taskId} was deleted.`);
}

/** Builds the job that a pool would receive for this task, which must belong to a registered circuit. */
export async function storedJob(
  client: Client,
  taskId: string,
): Promise<ProofJob & Pick<TaskRecord, "expected_values">> {
  const task = await recordOf(client, taskId);
  const { circuit, context, public_inputs, files, sealed_to, max_runtime_ms } = task;
  if (task.input == null) throw new Problem(`The input of ${taskId} was erased when the task was completed.`);
  const sealed = sealed_to === undefined ? undefined : (task.input as SealedInput);
  const stored = sealed === undefined ? task.input : sealed.input;
  const inputJson = typeof stored === "string" ? stored : JSON.stringify(stored);
  return {
    circuit,
    task_id: taskId,
    context,
    public_inputs,
    files,
    max_runtime_ms,
    input: JSON.parse(inputJson),
    input_json: inputJson,
    ...(task.expected_values && { expected_values: task.expected_values }),
    expect: sealed === undefined ? renderCondition(task).expect : sealed.expect,
    sealed:
      sealed_to === undefined ? undefined : { recipient: sealed_to, envelope: sealed?.troika_envelope ?? "" },
  };
}

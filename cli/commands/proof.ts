/** `proof`: prints the proof of a task or its calldata, or saves it. */

import type { Command } from "commander";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { endedStatuses } from "../../src/api/constants.ts";
import { TARGET_FLAGS, type TargetFlags, withTarget } from "../connection/flags.ts";
import { withModes } from "../connection/modes.ts";
import { clientFor } from "../connection/target.ts";
import { commandFor, saveOrExplain } from "../submit/result.ts";
import { type IdentityFlag, withIdentity } from "../submit/sealing.ts";
import { resolveTaskId, TASK_ARGUMENT } from "../tasks/task-id.ts";
import { print, printJson, warn } from "../terminal/output.ts";
import { withOutputPolicy } from "./output-policy.ts";

interface ProofFlags extends TargetFlags, IdentityFlag {
  readonly out?: string;
  readonly calldata: boolean;
}

async function showProof(id: string, flags: ProofFlags): Promise<void> {
  const client = clientFor(flags);
  const taskId = await resolveTaskId(client, id);
  const task = await client.tasks.get(taskId);
  if (task.proof === undefined) {
    const advice = endedStatuses.has(task.status)
      ? `For details, run \`${commandLine(`tasks ${taskId}`)}\``
      : `To wait for it, run \`${commandFor("watch", taskId, flags)}\``;
    throw new Problem(`Task ${taskId} has no proof, because its status is ${task.status}. ${advice}.`);
  }
  if (flags.calldata) {
    const response = client.tasks.proof(taskId, { file: "calldata" });
    const calldata = String(await response).trimEnd();
    return flags.json ? printJson({ task_id: taskId, calldata }) : print(calldata);
  }
  if (task.verified === false) warn("Troika hasn't verified this result, because its circuit is external.");
  if (flags.out === undefined) return printJson(await client.tasks.proof(taskId));
  const files = await saveOrExplain(client, task, flags.out, flags);
  if (flags.json) printJson({ task_id: taskId, files });
  else for (const file of files) print(file);
}

export function proofCommand(command: Command): void {
  withOutputPolicy(command, ({ out }) => (out === undefined ? "reads" : "changes"));
  withModes(
    command,
    ["<task>", ...TARGET_FLAGS],
    [
      { when: ["--out"], takes: ["--identity"] },
      { when: [], takes: ["--calldata"] },
    ],
  );
  withIdentity(withTarget(command))
    .argument("<task>", TASK_ARGUMENT)
    .option(
      "--out <dir>",
      "save proof.json, public.json and either verification_key.json or a program's public_values.bin; for Noir, save the files that bb verify reads; a file result is saved as result.bin, or to this path if it has an extension",
    )
    .option("--calldata", "print the arguments for the circuit's verifier contract")
    .action(showProof);
}

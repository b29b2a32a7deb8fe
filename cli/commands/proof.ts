/** `proof`: the proof of a task, with what a verifier needs beside it. */
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Command } from "commander";
import { Problem } from "../../process/problem.ts";
import type { TaskAnswer } from "../../src/api/tasks.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { type TargetFlags, withTarget } from "../flags.ts";
import { print, printJson } from "./output.ts";
import { clientFor, orProblem } from "./target.ts";

const asJson = (value: unknown): string | undefined =>
  value === undefined ? undefined : `${JSON.stringify(value, undefined, 2)}\n`;

/** Undefined for a program, which has no key of its own. */
async function keyOf(client: Client, task_id: string): Promise<unknown> {
  try {
    return await client.tasks.proof(task_id, { file: "verification_key" });
  } catch (error) {
    if (error instanceof ClientError && error.code === "not-available") return undefined;
    throw error;
  }
}

/** Returns the paths of the files. */
async function save(client: Client, task: TaskAnswer, directory: string): Promise<readonly string[]> {
  const contents = {
    "proof.json": asJson(task.proof),
    "public.json": asJson(task.public_inputs),
    "verification_key.json": asJson(await keyOf(client, task.task_id)),
    "public_values.bin": task.public_values && Buffer.from(task.public_values.replace(/^0x/, ""), "hex"),
  };
  await mkdir(directory, { recursive: true });
  const paths: string[] = [];
  for (const [name, content] of Object.entries(contents)) {
    if (content === undefined) continue;
    await writeFile(join(directory, name), content);
    paths.push(join(directory, name));
  }
  return paths;
}

async function showProof(task_id: string, flags: TargetFlags & { readonly out?: string }): Promise<void> {
  const client = clientFor(flags);
  const task = await orProblem(`Task ${task_id} cannot be read`, client.tasks.get(task_id));
  if (task.proof === undefined) throw new Problem(`Task ${task_id} is ${task.status} and has no proof.`);
  if (flags.out === undefined) return printJson(task.proof);
  const files = await orProblem("The proof cannot be saved", save(client, task, flags.out));
  if (flags.json) printJson({ task_id, files });
  else for (const file of files) print(file);
}

export function proofCommand(command: Command): void {
  withTarget(command)
    .description("print the proof of a task, or save it")
    .argument("<task>", "id of the task")
    .option(
      "--out <dir>",
      "write proof.json, public.json, and verification_key.json or a program's public_values.bin",
    )
    .action(showProof);
}

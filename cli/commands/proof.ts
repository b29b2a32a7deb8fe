/** `proof`: the proof of a task, with what a verifier needs beside it. */

import { mkdir, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Command } from "commander";
import { Problem } from "../../process/problem.ts";
import type { TaskAnswer } from "../../src/api/tasks.ts";
import { type Client, ClientError, type StoredFile } from "../../src/client/index.ts";
import { type TargetFlags, withTarget } from "../flags.ts";
import { transfer } from "../transfers.ts";
import { print, printJson, warn } from "./output.ts";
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

async function saveResult({ files }: Client, { task_id, proof }: TaskAnswer, out: string): Promise<string> {
  const { file_id } = proof as Partial<StoredFile>;
  if (file_id === undefined)
    throw new Problem(`Only the owner of task ${task_id} and operators may read its result.`);
  const isFile = (await stat(out).catch(() => undefined))?.isFile() ?? /\.\w+$/.test(out);
  const path = isFile ? out : join(out, "result.bin");
  await mkdir(dirname(path), { recursive: true });
  await transfer(path, (options) => files.download(file_id, path, options));
  return path;
}

/** Returns the paths of the files. */
async function save(client: Client, task: TaskAnswer, directory: string): Promise<readonly string[]> {
  if (task.verified === false) return [await saveResult(client, task, directory)];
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
  if (task.verified === false) warn("This result is not verified: its system is external.");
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
      "write proof.json, public.json, and verification_key.json or a program's public_values.bin; an external result is result.bin, or this path if it has an extension",
    )
    .action(showProof);
}

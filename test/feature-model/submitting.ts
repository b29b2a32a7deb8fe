/** The moves in which a service submits a task, and nothing interrupts it. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { compare } from "./comparison.ts";
import { hasFingerprint, isOpen, type Task } from "./model.ts";
import { randomSubmission, resealed, send, settle, submissionOf, upload } from "./submission.ts";
import type { Move, World } from "./world.ts";

const DEADLINE_MS = 1_000;

export const submit: Move = async (world) => {
  const submission = await randomSubmission(world);
  settle(world, submission, await send(world, submission));
};

/** Submits a task with a deadline, and waits until that has passed. */
export const letExpire: Move = async (world) => {
  const usual = await randomSubmission(world);
  const deadline = Date.now() + DEADLINE_MS;
  // Leave out any delay, which would have to end before the deadline.
  const { priority, tags } = usual.options;
  const submission = { ...usual, options: { priority, tags, deadline: new Date(deadline).toISOString() } };
  const reply = await send(world, submission);
  // On a busy machine, the deadline can pass before the request arrives.
  if (reply.outcome === "invalid-request" && Date.now() >= deadline) {
    if (submission.file !== undefined) world.model.endHold(submission.file);
    return;
  }
  const task = settle(world, submission, reply);
  if (task === undefined) return;
  await sleep(deadline - Date.now() + 50);
  if (isOpen(task)) world.model.finish(task, "expired");
};

/** Picks a task that was submitted with a file. It is often a proved one, whose file may have been erased. */
function taskWithFile({ random, model }: World): Task | undefined {
  const withFiles = model.tasks.filter(({ file }) => file !== undefined);
  return random.pick(random.chance(0.5) ? withFiles.filter(({ result }) => result) : withFiles);
}

/** Sends a task again without uploading its file. */
export const resend: Move = async (world) => {
  const task = taskWithFile(world);
  if (task?.file === undefined) return;
  const submission = submissionOf(world, task.content, task.file);
  const reply = await send(world, submission);
  if (!world.model.storedFiles().has(task.file.file_id))
    world.note(`resend with an erased file: ${reply.outcome}`);
  settle(world, submission, reply, false);
};

/** Seals a task again and sends it twice. If it is a duplicate, the first request deletes its new upload. */
export const resealAndResend: Move = async (world) => {
  const task = world.random.pick(world.model.tasks.filter((one) => one.file && hasFingerprint(one.content)));
  if (task === undefined) return;
  const content = await resealed(world, task.content);
  const submission = submissionOf(world, content, await upload(world, content));
  settle(world, submission, await send(world, submission));
  const reply = await send(world, submission);
  world.note(`resend a resealed task: ${reply.outcome}`);
  settle(world, submission, reply, false);
};

/** Sends a task again with the other tenant's copy of its file, which it must neither use nor release. */
export const resendWithForeignFile: Move = async (world) => {
  const task = taskWithFile(world);
  if (task === undefined) return;
  const { content } = task;
  const other = content.owner === "ann" ? "bob" : "ann";
  const file = await upload(world, { ...content, owner: other });
  assert(file);
  const submission = submissionOf(world, content, file);
  const reply = await send(world, submission);
  world.note(`resend with another tenant's file: ${reply.outcome}`);
  settle(world, submission, reply, false);
  await compare(world);
  await world.services[other].client.files.release(file);
  world.model.endHold(file);
};

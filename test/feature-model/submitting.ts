/** The moves in which a service submits a task, and nothing interrupts it. */
import { setTimeout as sleep } from "node:timers/promises";
import { isOpen } from "./model.ts";
import { randomSubmission, send, settle, submissionOf } from "./submission.ts";
import type { Move } from "./world.ts";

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
    if (submission.file !== undefined) world.model.endHold(submission.file.file_id);
    return;
  }
  const task = settle(world, submission, reply);
  if (task === undefined) return;
  await sleep(deadline - Date.now() + 50);
  if (isOpen(task)) world.model.finish(task, "expired");
};

/**
 * Sends a task again without uploading its file, which may have been erased. Sometimes the request refers to
 * the other tenant's copy of the file, which it must neither use nor release.
 */
export const resend: Move = async (world) => {
  const { random, model } = world;
  const withFiles = model.tasks.filter(({ file }) => file !== undefined);
  const task = random.pick(random.chance(0.6) ? withFiles.filter(({ result }) => result) : withFiles);
  if (task === undefined) return;
  const { owner, text } = task.content;
  const foreign = withFiles.findLast(({ content }) => content.owner !== owner && content.text === text);
  const { file } = foreign !== undefined && random.chance(0.3) ? foreign : task;
  const submission = submissionOf(world, task.content, file);
  const reply = await send(world, submission);
  const isErased = !model.storedFiles().has(file?.file_id ?? "");
  if (isErased || file !== task.file)
    world.note(`resend with ${isErased ? "an erased" : "another tenant's"} file: ${reply.outcome}`);
  settle(world, submission, reply, false);
};

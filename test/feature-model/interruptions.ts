/**
 * The moves in which a service is restarted, cancels a call or loses a response. Each must leave exactly the
 * holds that the manual admits to: an extra one keeps a private file, and a missing one fails another task.
 */
import assert from "node:assert/strict";
import { compare } from "./comparison.ts";
import { type Content, type Held, isOpen, parentIdsOf, type Task, TENANTS } from "./model.ts";
import type { Interception } from "./service.ts";
import {
  randomContent,
  randomSubmission,
  randomText,
  type Submission,
  send,
  settle,
  submissionOf,
  upload,
} from "./submission.ts";
import { type Move, PRIVATE, type World } from "./world.ts";

const SUBMISSION_URL = /\/api\/v1\/tasks\//;
const UPLOAD_URLS = { opening: /\/files$/, sending: /\/parts\//, completing: /\/complete$/ };

/** Returns a signal, and an interception that aborts it either before or after its request is delivered. */
function cancellation(isDelivered: boolean, onResponse?: (response: Response) => Promise<void>) {
  const controller = new AbortController();
  const handle: Interception = async (deliver) => {
    if (isDelivered) await deliver().then(onResponse);
    controller.abort(new Error("the user gave up"));
    throw controller.signal.reason;
  };
  const ignoreAbort = (error: unknown): undefined => {
    if (error !== controller.signal.reason) throw error;
  };
  return { signal: controller.signal, handle, ignoreAbort };
}

/** Like `randomSubmission`, but always with a file, which another upload sometimes holds too. */
async function submissionWithFile(world: World): Promise<Submission> {
  let content: Content;
  do content = await randomContent(world);
  while (content.text === undefined);
  if (world.random.chance(0.3)) await abandonUpload(world, content);
  return submissionOf(world, content, await upload(world, content));
}

/** Kills a service between its upload and its submission. The hold remains. */
async function abandonUpload(world: World, content: Content): Promise<void> {
  world.note("a killed service leaves a hold", await upload(world, content));
  world.services[content.owner].restart();
}

/** Cancels and deletes a task that has no children. */
async function erase(world: World, task: Task): Promise<void> {
  const { tasks } = world.services[task.content.owner].client;
  if (isOpen(task)) await tasks.cancel(task.id);
  await tasks.delete(task.id);
  world.model.state.tasks.delete(task.id);
  await compare(world);
}

/** Restarts a service that has submitted a task, after which it uploads and submits again with the same key. */
export const restartAndRepeat: Move = async (world) => {
  const { model, random } = world;
  const submission = await submissionWithFile(world);
  const { content } = submission;
  const call = { idempotency_key: world.unique("order") };
  const first = await send(world, submission, call);
  const task = settle(world, submission, first);
  if (first.taskId === undefined || model.state.retired.has(content.circuit)) return;
  world.services[content.owner].restart();
  if (task !== undefined && random.chance(0.3)) await erase(world, task);
  const file = await upload(world, content);
  const second = await send(world, { ...submission, file }, call);
  // If the first file was erased in the meantime, the new one has another ID, so the request differs.
  const isReplay = file?.file_id === submission.file?.file_id;
  world.note(`restart and repeat: ${isReplay ? "replayed" : second.outcome}`, file);
  assert.deepEqual(second, isReplay ? first : { outcome: "idempotency-key-reused" });
  if (file !== undefined) model.endHold(file);
};

/**
 * Resends a task and then deletes it, while other calls are between their upload of the same file and their
 * submission. Those calls must not lose the file.
 */
export const overlapCalls: Move = async (world) => {
  const { model, random } = world;
  const parents = new Set(model.tasks.flatMap(({ content }) => parentIdsOf(content)));
  const task = random.pick(model.tasks.filter((task) => task.file && isOpen(task) && !parents.has(task.id)));
  if (task?.content.text === undefined) return;
  const { owner, circuit, text } = task.content;
  const others = await Promise.all(
    [1, 2].map(async () => {
      const content = { owner, circuit, secret: world.unique(`${PRIVATE}${owner}-input`), text };
      return { content, file: await upload(world, content) };
    }),
  );
  const again = submissionOf(world, task.content, task.file);
  for (const reply of await Promise.all([1, 2, 3].map(() => send(world, again))))
    settle(world, again, reply, false);
  await erase(world, task);
  for (const { content, file } of others) {
    const submission = submissionOf(world, content, file);
    const reply = await send(world, submission);
    world.note("overlap calls", reply);
    assert.notEqual(reply.outcome, "file-not-found", "a valid task lost its file");
    settle(world, submission, reply);
  }
};

/** Loses the response to a submission, so that the client's own retry is replayed. */
export const loseResponse: Move = async (world) => {
  const submission = await submissionWithFile(world);
  const lose: Interception = async (deliver) => {
    await deliver();
    throw new TypeError("fetch failed");
  };
  const service = world.services[submission.content.owner];
  world.note("lose a response");
  settle(world, submission, await service.intercepting(SUBMISSION_URL, lose, () => send(world, submission)));
};

/** Cancels a submission. The service then repeats it with the same key, or releases a file it never sent. */
export const cancelSubmission: Move = async (world) => {
  const { random } = world;
  const submission = await (random.chance(0.8) ? submissionWithFile : randomSubmission)(world);
  const service = world.services[submission.content.owner];
  const isDelivered = random.chance(0.6);
  const { signal, handle, ignoreAbort } = cancellation(isDelivered);
  const call = { idempotency_key: world.unique("order") };
  const reply = await service.intercepting(SUBMISSION_URL, handle, () =>
    send(world, submission, { ...call, signal }).catch(ignoreAbort),
  );
  world.note(`cancel a submission ${isDelivered ? "after" : "before"} it arrives`);
  if (reply !== undefined) settle(world, submission, reply);
  else if (isDelivered || random.chance(0.5)) settle(world, submission, await send(world, submission, call));
  else if (submission.file !== undefined) {
    await service.client.files.release(submission.file);
    world.model.endHold(submission.file);
  }
};

/** Cancels an upload. The client releases its hold, unless it hasn't learned the file's ID yet. */
export const cancelUpload: Move = async (world) => {
  const { random, model, owners } = world;
  const owner = random.pick(TENANTS);
  const service = world.services[owner];
  const stage = random.pick(["opening", "sending", "completing"] as const);
  const addHold = async (response: Response): Promise<void> => {
    if (stage !== "opening" || !response.ok) return;
    const opened = (await response.json()) as Held;
    model.addHold(opened);
    owners.set(opened.file_id, owner);
  };
  const { signal, handle, ignoreAbort } = cancellation(random.chance(0.6), addHold);
  const bytes = Buffer.from(randomText(world));
  const file = await service.intercepting(UPLOAD_URLS[stage], handle, () =>
    service.client.files.upload(bytes, { signal, resumable: false }).catch(ignoreAbort),
  );
  // If the cluster already had the contents, the upload finished after its first request.
  if (file === undefined) world.note(`cancel an upload while ${stage}`);
  else await service.client.files.release(file);
};

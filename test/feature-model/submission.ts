/** Makes up a submission, sends it, and checks the response against the model. */
import assert from "node:assert/strict";
import type { StoredFile, WriteOptions } from "../../src/client/index.ts";
import { seal } from "../../src/client/sealed.ts";
import { CIRCUITS, type Content, hasFingerprint, parentIdsOf, type Task, TENANTS } from "./model.ts";
import { PRIVATE, rejectionOf, type World } from "./world.ts";

const DAY_MS = 86_400_000;

export interface Submission {
  readonly content: Content;
  readonly options: {
    readonly priority: number;
    readonly tags: readonly string[];
    readonly delay_ms?: number;
    readonly deadline?: string;
  };
  readonly file: StoredFile | undefined;
  readonly isBatch: boolean;
}

export interface Reply {
  /** `new`, `cached`, or the error code. */
  readonly outcome: string;
  readonly taskId?: string;
}

/** Usually returns one of a few texts, so that tasks and tenants often upload the same contents. */
export function randomText(world: World): string {
  const shared = `${PRIVATE}file-${world.random.between(1, 4)}`;
  return world.random.chance(0.6) ? shared : world.unique(shared);
}

/** Seals the content to either recipient. The cluster can't decrypt a file, so any new text can be its ciphertext. */
async function withEnvelope(world: World, content: Content, isRecognized: boolean): Promise<Content> {
  const { circuit, secret, owner } = content;
  const sealing = {
    recipient: world.random.pick(world.recipients),
    ...(isRecognized && { duplicate_secret: owner.repeat(11) }),
  };
  const file = content.text !== undefined && { text: world.unique(`${PRIVATE}ciphertext`) };
  // The client refuses a file that is added to the result of `seal`, but can't judge one beside a stored copy.
  const sealed = structuredClone(await seal(circuit, { input: { secret } }, sealing));
  return { ...content, ...file, sealed };
}

export function resealed(world: World, content: Content): Promise<Content> {
  world.note("seal a task again");
  return withEnvelope(world, content, true);
}

/** Returns new content, or sometimes that of an existing task. */
export async function randomContent(world: World): Promise<Content> {
  const { random, model } = world;
  const owner = random.pick(TENANTS);
  const own = model.tasks.filter(({ content }) => content.owner === owner);
  const earlier = random.chance(0.3) ? random.pick(own) : undefined;
  if (earlier !== undefined && hasFingerprint(earlier.content)) return resealed(world, earlier.content);
  if (earlier !== undefined) return earlier.content;
  const base = {
    owner,
    circuit: random.pick(CIRCUITS),
    secret: world.unique(`${PRIVATE}${owner}-input`),
    ...(random.chance(0.5) && { text: randomText(world) }),
  };
  if (random.chance(0.15)) return withEnvelope(world, base, random.chance(0.7));
  const parents = Array.from({ length: random.chance(0.6) ? random.between(1, 3) : 0 }, () =>
    random.pick(random.chance(0.03) ? model.tasks : own.slice(-10)),
  ).filter((parent) => parent !== undefined);
  const after = Object.fromEntries(parents.map(({ id }, index) => [`parent${index}`, id]));
  return { ...base, ...(parents.length > 0 && { after }) };
}

/** Returns a submission of this content with random options. */
export function submissionOf(world: World, content: Content, file: StoredFile | undefined): Submission {
  const { random } = world;
  const options = {
    priority: random.pick([0, 0, 40, -40, 80]),
    tags: [world.randomTag(content.owner)],
    ...(random.chance(0.1) && { delay_ms: DAY_MS }),
  };
  return { content, options, file, isBatch: random.chance(0.3) };
}

/** Uploads the content's file, if it has one. */
export async function upload(world: World, { owner, text }: Content): Promise<StoredFile | undefined> {
  if (text === undefined) return undefined;
  const file = await world.services[owner].client.files.upload(Buffer.from(text), { keep_ms: 0 });
  world.model.addHold(file);
  world.owners.set(file.file_id, owner);
  return file;
}

export async function randomSubmission(world: World): Promise<Submission> {
  const content = await randomContent(world);
  return submissionOf(world, content, await upload(world, content));
}

export async function send(world: World, submission: Submission, call: WriteOptions = {}): Promise<Reply> {
  const { content, options, file, isBatch } = submission;
  const { owner, circuit, secret, after, sealed } = content;
  const { tasks } = world.services[owner].client;
  const body = {
    ...(sealed ?? { input: { secret }, name: `${PRIVATE}${owner}-name` }),
    ...options,
    tags: [...options.tags],
    ...(file && { files: { trace: file } }),
    ...(after && { after }),
  };
  try {
    const [item] = isBatch
      ? (await tasks.batch([{ circuit, ...body }], call)).items
      : [await tasks.submit(circuit, body, call)];
    assert(item, "the batch's response has no item");
    if ("problem" in item) return { outcome: item.problem.code };
    return { outcome: item.status === "cached" ? "cached" : "new", taskId: item.task_id };
  } catch (error) {
    return { outcome: rejectionOf(error) };
  }
}

/** Whether the submission's file is stored, and belongs to its sender. */
function mayUseFile({ model, owners }: World, { content, file }: Submission): boolean {
  return (
    file !== undefined && model.storedFiles().has(file.file_id) && owners.get(file.file_id) === content.owner
  );
}

function allowedOutcomes(world: World, submission: Submission): readonly string[] {
  const { state } = world.model;
  const { content, file } = submission;
  const duplicate = world.model.duplicateOf(content);
  const lacksFile = file !== undefined && !mayUseFile(world, submission);
  const early = duplicate ? "cached" : lacksFile ? "file-not-found" : undefined;
  // A router that hasn't heard of the retirement yet leaves the decision to the state machine.
  if (state.retired.has(content.circuit)) return ["circuit-retired", ...(early ? [early] : [])];
  const lacksParent = parentIdsOf(content).some((id) => state.tasks.get(id)?.content.owner !== content.owner);
  return [early ?? (lacksParent ? "task-not-found" : "new")];
}

/**
 * Checks the reply to a submission, and applies it to the model. Returns the task if it is new.
 *
 * @param wasUploaded Whether the client has a hold of its own to release after a rejection.
 */
export function settle(
  world: World,
  submission: Submission,
  reply: Reply,
  wasUploaded = true,
): Task | undefined {
  const { model } = world;
  const { content, options, file } = submission;
  const { outcome, taskId } = reply;
  world.note(`submit: ${outcome}`, taskId, { ...submission, content: { ...content, sealed: undefined } });
  const allowed = allowedOutcomes(world, submission);
  assert(allowed.includes(outcome), `the submission's outcome is ${outcome}, not ${allowed.join(" or ")}`);
  if (file !== undefined && (taskId === undefined ? wasUploaded : mayUseFile(world, submission)))
    model.endHold(file);
  if (taskId === undefined) return undefined;
  const { priority, tags, delay_ms } = options;
  const duplicate = model.duplicateOf(content, taskId);
  if (duplicate === undefined) {
    world.owners.set(taskId, content.owner);
    return model.add({ id: taskId, content, file, priority, tags, isDelayed: delay_ms !== undefined });
  }
  assert.equal(taskId, duplicate.id, "a duplicate returned another task");
  duplicate.tags = [...new Set([...duplicate.tags, ...tags])];
  model.raise(duplicate, priority);
  return undefined;
}

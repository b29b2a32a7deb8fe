/**
 * Puts the objects of a backup back. The log may know nothing of them, because their records come later or are deleted meanwhile, so
 * a marker in the store names each. A cleanup deletes only marked objects, because the bucket may be that of an earlier cluster.
 */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";
import { objectHash } from "./check.ts";
import { putPart } from "./parts.ts";
import type { Bytes, FileStore } from "./store.ts";

/** One step of a cleanup fits into the time that a client waits for an answer. */
const NAMES_AT_ONCE = 200;
/** A Worker has six connections at a time. */
const CALLS_AT_ONCE = 6;
/** A marker with this ending lists several names. Any other marker has its one name in its key, as those of release 0.7.0 do. */
const LIST = "/list";

export interface BackupObject {
  /** The key without `files/`, which is the file's id, a slash and the name of the part. */
  readonly name: string;
  readonly sha256: string;
  readonly content?: { readonly body: Bytes; readonly bytes: number };
  /** A record of this cluster names the object and the hash of its file, so other bytes under its key are damage. */
  readonly is_recorded: boolean;
}

/** `present` and `written` mean that the object was read from the store, and has the hash. `occupied` means that it keeps other bytes. */
export type ObjectOutcome = "present" | "written" | "lacking" | "occupied" | "damaged";

/** The id is hashed, because keys allow only a few characters. */
function markerPrefix(cluster_id: string): string {
  return `restoring/${bytesToHex(sha256(utf8ToBytes(cluster_id))).slice(0, 32)}/`;
}

/** Rejects with the first failure, after all calls have ended. */
async function forEach<Item>(items: readonly Item[], call: (item: Item) => Promise<void>): Promise<void> {
  const left = items.values();
  const takeItems = async (): Promise<void> => {
    for (const item of left) await call(item);
  };
  for (const result of await Promise.allSettled(Array.from({ length: CALLS_AT_ONCE }, takeItems)))
    if (result.status === "rejected") throw result.reason;
}

async function mark(store: FileStore, cluster_id: string, names: readonly string[]): Promise<void> {
  const key = names.length === 1 ? names[0] : crypto.randomUUID() + LIST;
  const text = names.join("\n");
  await putPart(store, markerPrefix(cluster_id) + key, new Response(text).body as Bytes, text.length);
}

/** Returns the outcome for each name. */
export async function restoreObjects(
  store: FileStore,
  cluster_id: string,
  objects: readonly BackupObject[],
): Promise<ReadonlyMap<string, ObjectOutcome>> {
  const outcomes = new Map<string, ObjectOutcome>();
  await forEach(objects, async ({ name, sha256, is_recorded }) => {
    // An object that cannot be read is damaged too. If the whole store fails, so does the write.
    const present = await objectHash(store, `files/${name}`).catch((error: unknown) => {
      if (!is_recorded) throw error;
    });
    if (present === sha256) outcomes.set(name, "present");
    else outcomes.set(name, present === undefined || is_recorded ? "lacking" : "occupied");
  });
  const sent = objects.flatMap(({ content, ...object }) =>
    content !== undefined && outcomes.get(object.name) === "lacking" ? { ...object, ...content } : [],
  );
  if (sent.length > 0)
    await mark(
      store,
      cluster_id,
      sent.map(({ name }) => name),
    );
  await forEach(sent, async ({ name, sha256, body, bytes }) => {
    const key = `files/${name}`;
    await putPart(store, key, body, bytes);
    const isIntact = (await objectHash(store, key)) === sha256;
    if (!isIntact) await store.delete([key]);
    outcomes.set(name, isIntact ? "written" : "damaged");
  });
  return outcomes;
}

export interface Marked {
  readonly markers: readonly string[];
  readonly names: readonly string[];
}

/** Returns some objects that this cluster has restored. `markers` is empty only if no marker is left. */
export async function markedObjects(store: FileStore, cluster_id: string): Promise<Marked> {
  const prefix = markerPrefix(cluster_id);
  const [markers, names]: [string[], string[]] = [[], []];
  for (const key of await store.list(prefix)) {
    if (names.length >= NAMES_AT_ONCE) break;
    markers.push(key);
    if (!key.endsWith(LIST)) names.push(key.slice(prefix.length));
    else names.push(...((await new Response(await store.get(key)).text()).match(/.+/g) ?? []));
  }
  return { markers, names };
}

/** The markers go last, so that an interrupted cleanup can be repeated. */
export async function unmarkObjects(
  store: FileStore,
  { markers }: Marked,
  unused: readonly string[],
): Promise<void> {
  await store.delete(unused.map((name) => `files/${name}`));
  await store.delete(markers);
}

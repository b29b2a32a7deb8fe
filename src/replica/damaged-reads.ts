/**
 * Turns a read that needs a damaged record into a response that makes the router try another replica.
 *
 * A stream can't be declined once it has started. So we read its first chunk before responding, and if a
 * later chunk fails, we decline the client's retry.
 */
import { nameOf } from "../protocol/replica-id.ts";
import type { Unavailable } from "../protocol/rpc.ts";
import type { Engine } from "./engine.ts";
import { type Damage, isRecordDamage } from "./storage/damage.ts";
import type { StoredDamage } from "./storage/damage-record.ts";

const REMEMBERED_MAX = 1_000;

/** The streams that have failed partway, for as long as their replica's damage lasts. */
const brokenStreams = new WeakMap<StoredDamage, Map<string, Damage>>();

/**
 * Runs a read, and declines it if it meets a damaged record.
 *
 * @param key Identifies a stream, so that we recognize its retry.
 */
export async function declineIfDamaged<Reply>(
  { id, store }: Pick<Engine, "id" | "store">,
  key: string,
  read: () => Reply | Promise<Reply>,
): Promise<Reply | Response | Unavailable> {
  const remember = (error: unknown): void => {
    const { current } = store.damage;
    if (current === undefined || !isRecordDamage(error)) return;
    const broken = brokenStreams.get(current) ?? new Map();
    if (broken.size < REMEMBERED_MAX) brokenStreams.set(current, broken.set(key, error));
  };
  try {
    const { current } = store.damage;
    const earlier = current && brokenStreams.get(current)?.get(key);
    if (earlier !== undefined) throw earlier;
    const reply = await read();
    // Watching a stream costs time for each chunk. An event stream has many, and its client reconnects
    // anyway, so we watch it only once we know of damage.
    const isWatched =
      reply instanceof Response &&
      (current !== undefined || reply.headers.get("content-type") !== "text/event-stream");
    return isWatched ? await watch(reply, remember) : reply;
  } catch (error) {
    if (!isRecordDamage(error)) throw error;
    const detail = `the storage of ${nameOf(id)} is damaged: ${error.message}: see docs/troubleshooting.md#damaged-storage`;
    return { type: "unavailable", code: "storage-damaged", detail, retry_after_ms: 1_000 };
  }
}

/** Reads a response's first chunk, and returns an equal response that reports a later error to `failed`. */
async function watch(response: Response, failed: (error: unknown) => void): Promise<Response> {
  if (response.body === null) return response;
  const reader = response.body.getReader();
  const unsent = [await reader.read()];
  const body = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        try {
          const { done, value } = unsent.pop() ?? (await reader.read());
          if (done) controller.close();
          else controller.enqueue(value);
        } catch (error) {
          failed(error);
          throw error;
        }
      },
      cancel: (reason) => reader.cancel(reason),
    },
    { highWaterMark: 0 },
  );
  return new Response(body, response);
}

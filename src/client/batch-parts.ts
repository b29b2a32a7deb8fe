/** Splits a batch that is too large for one request. */
import type { BatchSubmitted } from "../api/tasks.ts";
import { encodeBody } from "./encode.ts";

const ITEMS_MAX = 500;
/**
 * The body size limit, minus the 12 bytes of `{"items":[]}`. We count a comma after every item, so add back
 * one byte for the last.
 */
const BYTES_MAX = 5 * 2 ** 20 - 11;

function splitBatch<Item>(items: readonly Item[]): readonly (readonly Item[])[] {
  let part: Item[] = [];
  const parts = [part];
  let bytes = 0;
  for (const item of items) {
    const size = new TextEncoder().encode(encodeBody(item)).length + 1;
    if (part.length === ITEMS_MAX || (part.length > 0 && bytes + size > BYTES_MAX)) {
      [part, bytes] = [[], 0];
      parts.push(part);
    }
    part.push(item);
    bytes += size;
  }
  return parts;
}

/**
 * Submits a batch in as many requests as necessary, and merges the responses. If a request fails, the tasks
 * from earlier requests still exist, and resubmitting the batch returns their IDs.
 */
export async function submitInParts<Item>(
  items: readonly Item[],
  key: string = crypto.randomUUID(),
  send: (part: readonly Item[], key: string, isFirst: boolean) => Promise<BatchSubmitted>,
): Promise<BatchSubmitted> {
  const [first = items, ...others] = Array.isArray(items) ? splitBatch<Item>(items) : [];
  let merged = await send(first, key, true);
  for (const part of others) {
    const offset = merged.items.length;
    const response = await send(part, `${key}/${offset}`, false);
    const moved = response.items.map((item) => ({ ...item, index: offset + item.index }));
    const warnings = [...new Set([...(merged.warnings ?? []), ...(response.warnings ?? [])])];
    merged = { ...response, items: [...merged.items, ...moved], ...(warnings.length > 0 && { warnings }) };
  }
  return merged;
}

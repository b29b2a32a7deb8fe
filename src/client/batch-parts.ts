/** Splits a batch that is too large for one request. */
import { encodeBody } from "./encode.ts";

const ITEMS_MAX = 500;
/**
 * The body size limit, minus the 12 bytes of `{"items":[]}`. We count a comma after every item, so add back
 * one byte for the last.
 */
const BYTES_MAX = 5 * 2 ** 20 - 11;

interface Submitted {
  readonly items: readonly { readonly index: number }[];
  readonly warnings?: readonly string[];
}

/** Merges the response for some items with the one for the items after them. */
export function mergeParts<Response extends Submitted>(first: Submitted, next: Response): Response {
  const moved = next.items.map((item) => ({ ...item, index: first.items.length + item.index }));
  const warnings = [...new Set([...(first.warnings ?? []), ...(next.warnings ?? [])])];
  return { ...next, items: [...first.items, ...moved], ...(warnings.length > 0 && { warnings }) };
}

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
 * Submits a batch in as many requests as necessary, and merges the responses. If a request fails, the items
 * of earlier requests still exist, and resubmitting the batch returns their results.
 *
 * @param send Sends one part, whose first item has the index `start` in the batch.
 */
export async function submitInParts<Item, Response extends Submitted>(
  items: readonly Item[],
  key: string = crypto.randomUUID(),
  send: (part: readonly Item[], key: string, start: number) => Promise<Response>,
): Promise<Response> {
  const [first = items, ...others] = Array.isArray(items) ? splitBatch<Item>(items) : [];
  let merged = await send(first, key, 0);
  let start = first?.length;
  for (const part of others) {
    merged = mergeParts(merged, await send(part, `${key}/${merged.items.length}`, start));
    start += part.length;
  }
  return merged;
}

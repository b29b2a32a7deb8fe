/**
 * Calls `work` for each item, with at most `limit` calls running at once. After a failure it starts no more,
 * aborts the signal of the others, waits for them to stop, and throws that first error.
 */
export async function forEachConcurrently<Item>(
  items: readonly Item[],
  limit: number,
  work: (item: Item, failed: AbortSignal) => Promise<void>,
): Promise<void> {
  const failed = new AbortController();
  const left = items.values();
  const takeItems = async (): Promise<void> => {
    for (const item of left) if (!failed.signal.aborted) await work(item, failed.signal);
  };
  const lanes = { length: Math.min(limit, items.length) };
  await Promise.all(Array.from(lanes, () => takeItems().catch((error: unknown) => failed.abort(error))));
  failed.signal.throwIfAborted();
}

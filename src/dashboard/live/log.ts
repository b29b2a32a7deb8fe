/** Reads the newest events and operations. */
import { asWritten, operationAsWritten } from "../../api/as-written.ts";
import type { OperationView } from "../../api/operations.ts";
import { ClientError } from "../../client/index.ts";
import { type LogLine, logLine, type Newest, newest } from "../model/log.ts";
import { overview } from "./overview.ts";
import { client } from "./session.ts";

const PAGE = 500;

async function lastIndex(): Promise<number> {
  const { applied_index = 0 } = overview.peek() ?? (await client.peek().overview());
  // After an import, event positions can exceed the applied log index, so use whichever is higher.
  const { last } = await client
    .peek()
    .events.list({ after: "latest", include: "system", consistency: "stale" });
  return Math.max(applied_index, last?.includes(".") ? Number.parseInt(last, 10) : 0);
}

/**
 * Returns up to `wanted` of the most recent events.
 *
 * @param system Selects system events instead of client events.
 */
export async function newestEvents(
  wanted: number,
  { system, signal }: { readonly system: boolean; readonly signal: AbortSignal },
): Promise<Newest<LogLine>> {
  const list = (after: string | undefined) =>
    client.peek().events.list({
      consistency: "stale",
      limit: PAGE,
      signal,
      ...(system ? { include: "system" } : {}),
      ...(after === undefined ? {} : { after }),
    });
  return newest(wanted, await lastIndex(), async (index) => {
    let whole = index === 0;
    let response = await list(whole ? undefined : `${index}.0`).catch((error: unknown) => {
      if (!(error instanceof ClientError) || error.code !== "events-compacted") throw error;
      whole = true;
      return list(undefined);
    });
    let lines: readonly LogLine[] = [];
    for (;;) {
      const { events, texts = [], ids = [], times = [] } = response;
      const read = events
        .map((event, at) =>
          logLine(asWritten(event, texts[at]) as Readonly<Record<string, unknown>>, {
            id: ids[at],
            at: times[at] ?? undefined,
          }),
        )
        .filter(({ json }) => !system || "System" in json);
      // Cap the buffer, because one log entry can contain hundreds of events and we show only the newest.
      whole &&= lines.length + read.length <= 2 * PAGE;
      lines = [...lines, ...read].slice(-2 * PAGE);
      if (events.length < PAGE) return { items: lines, whole };
      response = await list(ids.at(-1));
    }
  });
}

export async function newestOperations(wanted: number, signal: AbortSignal): Promise<Newest<OperationView>> {
  return newest(wanted, await lastIndex(), async (index) => {
    let items: readonly OperationView[] = [];
    for (let after: number | undefined = index; after !== undefined; ) {
      const filter = { consistency: "stale", limit: PAGE, after, signal } as const;
      const page = await client.peek().operations.list(filter);
      items = [...items, ...page.items.map(operationAsWritten)].slice(-PAGE);
      after = page.next_cursor === undefined ? undefined : Number(page.next_cursor);
    }
    return { items, whole: index === 0 };
  });
}

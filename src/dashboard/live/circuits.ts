import type { CircuitView } from "../../api/circuits.ts";
import { client } from "./session.ts";

/** The maximum number of pages to fetch. Each page contains up to 100 registered circuits. */
const PAGES_MAX = 10;

export async function readCircuits(signal: AbortSignal): Promise<readonly CircuitView[]> {
  const circuits: CircuitView[] = [];
  let cursor: string | undefined;
  for (let page = 0; page < PAGES_MAX; page++) {
    const options = {
      consistency: "stale",
      inputs: true,
      signal,
      ...(cursor === undefined ? {} : { cursor }),
    } as const;
    const { items, next_cursor } = await client.peek().circuits.list(options);
    circuits.push(...items);
    cursor = next_cursor;
    if (cursor === undefined) break;
  }
  return circuits;
}

/** Reads a replica's records directly from its database. */

import { storedTables } from "../../src/replica/storage/record-kinds.ts";
import { readSegment, textIn } from "../../src/replica/storage/record-pages.ts";

interface Row {
  readonly [column: string]: unknown;
}

type Read = (query: string) => readonly unknown[];

/** Returns a function that resolves a record's full body, reassembling it if it was split across rows. */
function longBodies(read: Read, generation: number): (owner: string, text: unknown) => string {
  const bodies = new Map<string, string>();
  for (const row of read(`SELECT owner, body FROM long_${generation} ORDER BY owner, part`) as readonly Row[])
    bodies.set(String(row.owner), (bodies.get(String(row.owner)) ?? "") + String(row.body));
  return (owner, text) => (text === "" ? (bodies.get(owner) ?? "") : String(text));
}

/** Returns the records that are stored as individual rows, ordered by table and row key. */
export function storedRecords(
  read: Read,
  generation: number,
): readonly (readonly [table: string, key: string, body: string])[] {
  const whole = longBodies(read, generation);
  const sharing = new Map(
    (read(`SELECT place, body FROM sharing_${generation}`) as readonly Row[]).map(({ place, body }) => [
      String(place),
      String(body),
    ]),
  );
  const records = storedTables().flatMap((table) => {
    const rows = read(
      `SELECT CAST(place AS TEXT) AS place, key, body FROM ${table}_${generation} ORDER BY ${table}_${generation}.place`,
    ) as readonly Row[];
    return rows.flatMap(({ place, key, body }) => {
      if (key !== "")
        return [[table, String(key ?? place), whole(`${table}\n${key ?? place}`, body)] as const];
      return (JSON.parse(String(body)) as readonly string[]).map((own) => {
        const text = sharing.get(`${table}\n${own}`);
        if (text === undefined) throw new Error(`${own} of ${table} is listed at ${place}, and is not there`);
        sharing.delete(`${table}\n${own}`);
        return [table, own, whole(`${table}\n${own}`, text)] as const;
      });
    });
  });
  if (sharing.size > 0) throw new Error(`no list names ${[...sharing.keys()].join()}`);
  return records;
}

/**
 * Returns a replica's records as of its checkpoint, regardless of how they are laid out in rows, along with
 * the tasks' arrival order. `read` runs a query on the replica's database.
 */
export function recordsOf(read: Read): ReadonlyMap<string, string> {
  const rows = (query: string) => read(query) as readonly Row[];
  const [state] = rows("SELECT body FROM state WHERE key = 'checkpoint'");
  if (state === undefined) throw new Error("there is no checkpoint");
  const { generation } = JSON.parse(String(state.body)) as { readonly generation: number };
  const records = new Map<string, string>();
  for (const [table, key, body] of storedRecords(read, generation)) {
    if (table === "operation_index" || table === "operation_journal") continue;
    const id =
      table === "numbered_operations" ? `operations ${JSON.parse(body).operation_id}` : `${table} ${key}`;
    if (records.has(id)) throw new Error(`${id} is stored twice`);
    records.set(id, body);
  }
  const living = new Map<string, string>();
  const whole = longBodies(read, generation);
  for (const { number, body } of rows(`SELECT number, body FROM live_${generation} ORDER BY number`)) {
    const segment = whole(`live\n${number}`, body);
    for (const { table, key, ...place } of readSegment(Number(number), segment)) {
      const text = textIn(segment, place);
      if (text === "") living.delete(`${table} ${key}`);
      else living.set(`${table} ${key}`, text);
    }
  }
  for (const [id, text] of living) records.set(id, text);
  const arrivals = rows(`SELECT body FROM arrivals_${generation} ORDER BY number`);
  const order = arrivals.flatMap(
    ({ body }) => (JSON.parse(String(body)) as { readonly tasks: readonly unknown[] }).tasks,
  );
  return records.set("arrivals", JSON.stringify(order));
}

/** Returns the IDs of records that differ or exist on only one side. */
export function differences(
  one: ReadonlyMap<string, string>,
  other: ReadonlyMap<string, string>,
): readonly string[] {
  const ids = new Set([...one.keys(), ...other.keys()]);
  return [...ids].filter((id) => one.get(id) !== other.get(id));
}

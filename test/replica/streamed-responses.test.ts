/** Tests how a replica streams the body of `GET /events` in chunks. */
import { expect, test } from "vitest";
import { streamEvents } from "../../src/replica/streamed-responses.ts";
import type { Caller } from "../../src/state-machine/index.ts";
import { Machine, START } from "../state-machine/machine.ts";

/** Creates a state machine with one event for each body. */
function holding(bodies: readonly string[]): Machine {
  const machine = new Machine();
  for (const body of bodies) machine.apply({ type: "append-event", kind: "Kind", body });
  return machine;
}

function listed(machine: Machine, after: number, limit?: number, by?: Caller): Response {
  const { feed } = machine.coordinator;
  const cursor = feed.open(String(after), false, by);
  if (cursor === undefined) throw new Error(`no events after ${after} are stored`);
  return streamEvents(() => feed, machine.log.length, cursor, limit);
}

/** The timestamp that all entries in these tests have. */
const AT = new Date(START).toISOString();

async function piecesOf(response: Response): Promise<readonly string[]> {
  const pieces: string[] = [];
  const decoder = new TextDecoder();
  for await (const piece of response.body ?? []) pieces.push(decoder.decode(piece));
  return pieces;
}

test("chunks are bounded in size, and together contain every event once and in order", async () => {
  const bodies = Array.from({ length: 300 }, (_, at) => JSON.stringify({ at, text: "x".repeat(10_000) }));
  const pieces = await piecesOf(listed(holding(bodies), 0));
  expect(pieces.length).toBeGreaterThan(20);
  expect(Math.max(...pieces.map((piece) => piece.length))).toBeLessThan(160_000);
  expect(pieces.join("")).toBe(`{"events":[${bodies.join(",")}],"count":300}`);
});

test("small events are combined into one chunk, which respects the cursor and limit", async () => {
  const machine = holding(["1", "2", "3", "4"]);
  expect(await piecesOf(listed(machine, 1, 2))).toEqual([
    `{"events":[2,3],"count":2,"ids":["2","3"],"times":["${AT}","${AT}"]}`,
  ]);
  expect(await piecesOf(listed(machine, 4))).toEqual(['{"events":[],"count":0}']);
  expect(await piecesOf(listed(machine, 9))).toEqual(['{"events":[],"count":0}']);
});

test("a token that may read only its own events finds them among thousands of others", async () => {
  const machine = holding([]);
  const append = (owner: string, body: string) =>
    machine.apply({ type: "append-event", kind: "Kind", body, by: { owner, separate: true } });
  for (let n = 1; n <= 5_000; n++) append(n % 2_400 === 0 ? "ann" : "ben", String(n));
  const ann = (limit?: number) => listed(machine, 0, limit, { owner: "ann", separate: true });
  expect((await piecesOf(ann())).join("")).toBe('{"events":[2400,4800],"count":2}');
  expect((await piecesOf(ann(1))).join("")).toBe(
    `{"events":[2400],"count":1,"ids":["2400"],"times":["${AT}"]}`,
  );
});

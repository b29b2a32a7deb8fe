/** Finds task IDs whose row keys collide. */
import { rowKey } from "../../src/replica/storage/row-keys.ts";

/** Returns `groups` triples of IDs that each share a row key. All the IDs have the same timestamp. */
export function collidingTaskIds(groups: number): readonly (readonly [string, string, string])[] {
  const byPlace = new Map<string, string[]>();
  const found: (readonly [string, string, string])[] = [];
  for (let nth = 0; found.length < groups; nth++) {
    const id = `019a20c7-e9b0-7abc-8def-${nth.toString(16).padStart(12, "0")}`;
    const place = rowKey("tasks", id);
    const [first, second] = byPlace.get(place) ?? [];
    if (first === undefined) byPlace.set(place, [id]);
    else if (second === undefined) byPlace.get(place)?.push(id);
    else found.push([first, second, id]);
  }
  return found;
}

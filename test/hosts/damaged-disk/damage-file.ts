/** Damages a database file in the ways that disks do. */
import { readFileSync, writeFileSync } from "node:fs";
import type { Random } from "../../raft/simulation/random.ts";

const PAGE_BYTES = 4_096;

export type DamageKind = "flipped bit" | "zeroed page" | "truncation";

/** Returns a description of the damage. */
export function damageFile(file: string, kind: DamageKind, random: Random): string {
  const bytes = readFileSync(file);
  let at = random.between(0, bytes.length - 1);
  // Most zero bytes are unused space, where damage would prove nothing.
  while (bytes[at] === 0) at = random.between(0, bytes.length - 1);
  const page = at - (at % PAGE_BYTES);
  if (kind === "flipped bit") bytes[at] = (bytes[at] ?? 0) ^ (1 << random.between(0, 7));
  if (kind === "zeroed page") bytes.fill(0, page, Math.min(bytes.length, page + PAGE_BYTES));
  writeFileSync(file, kind === "truncation" ? bytes.subarray(0, at) : bytes);
  return `${kind} at byte ${at} of ${bytes.length}`;
}

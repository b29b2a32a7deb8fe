import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll } from "vitest";
import { GROTH16_SECTION } from "../../../prover/files/binary-files.ts";

export const directory = mkdtempSync(join(tmpdir(), "troika-groth16-"));
afterAll(() => rmSync(directory, { recursive: true }));

export type SectionOf = (name: keyof typeof GROTH16_SECTION | "header") => Buffer;

/** Copies a key, lets `change` modify the copy's sections in place, and returns the copy's path. */
export function changedKey(zkey: string, change: (section: SectionOf) => unknown): string {
  return changedSections(zkey, GROTH16_SECTION, change);
}

/** Like `changedKey`, but for any key format. `ids` maps section names to their IDs in the file. */
export function changedSections<Name extends string>(
  zkey: string,
  ids: Readonly<Record<Name, number>>,
  change: (section: (name: Name | "header") => Buffer) => unknown,
): string {
  const file = readFileSync(zkey);
  const sections = new Map<number, Buffer>();
  for (let at = 12; at < file.length; at += 12 + file.readUInt32LE(at + 4))
    sections.set(file.readUInt32LE(at), file.subarray(at + 12, at + 12 + file.readUInt32LE(at + 4)));
  change((name) => sections.get(name === "header" ? 2 : ids[name]) ?? Buffer.alloc(0));
  const path = join(directory, `${crypto.randomUUID()}.zkey`);
  writeFileSync(path, file);
  return path;
}

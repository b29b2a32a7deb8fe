import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { writeAtomically } from "./atomic-write.ts";

/** Writes files that only their owner can read, creating parent directories as needed. */
export async function writePrivate(
  directory: string,
  files: Readonly<Record<string, string>>,
): Promise<void> {
  const byPath = new Map(Object.entries(files).map(([name, content]) => [join(directory, name), content]));
  for (const path of byPath.keys()) mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  await writeAtomically(byPath, 0o600);
}

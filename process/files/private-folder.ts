import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { writeWhole } from "./write-whole.ts";

/** Writes files that only their owner can read, creating parent directories as needed. */
export async function writePrivate(folder: string, files: Readonly<Record<string, string>>): Promise<void> {
  const byPath = new Map(Object.entries(files).map(([name, content]) => [join(folder, name), content]));
  for (const path of byPath.keys()) mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  await writeWhole(byPath, 0o600);
}

/** Opens a Noir program compiled by nargo or noir_wasm. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import * as z from "zod";
import { Problem } from "../../process/problem.ts";
import { parseJson } from "../../src/api/json-file.ts";
import { isUrl, openSource, type Source, withFileErrors } from "./source.ts";

const wasmOutput = z.object({ program: z.looseObject({ bytecode: z.string() }) });

/**
 * Opens a program, unwrapping noir_wasm's `{program, warnings}` output into a file in `scratch`. bb and the
 * pools can read only the bare program.
 */
export async function openNoirSource(given: string, scratch: string): Promise<Source> {
  const source = await openSource(given, scratch);
  // Ignore invalid JSON here. `readProgram` reports it later.
  const content = await readFile(source.path)
    .then(parseJson)
    .catch(() => undefined);
  const { data } = wasmOutput.safeParse(content);
  if (data === undefined) return source;
  if (isUrl(given))
    throw new Problem(
      `${given} contains the entire output of noir_wasm, which pools cannot read. Serve only its "program" field, or pass a local file.`,
    );
  const path = join(scratch, "program.json");
  await withFileErrors(given, () => writeFile(path, JSON.stringify(data.program)));
  return { ...(await openSource(path, scratch)), given };
}

/** Reads the names of a circuit's public inputs from a local file. */
import { readFile } from "node:fs/promises";
import * as z from "zod";
import { Problem } from "../../process/problem.ts";
import { decodeText, parseJson } from "../../src/api/json-file.ts";
import { withFileErrors } from "../circuits/source.ts";
import { inputsAmong, splitNames } from "./name-lists.ts";

const signals = z.array(z.object({ name: z.string(), from: z.string().optional() }));
const parameters = z.array(z.object({ name: z.string(), visibility: z.string() }));

/** Extracts the public input names from a compiled Noir program or a circuit definition. */
const publicInputsSchema = z.union([
  z
    .object({ abi: z.object({ parameters }) })
    .transform(({ abi }) =>
      abi.parameters.filter((one) => one.visibility === "public").map(({ name }) => name),
    ),
  z.object({ signals }).transform((definition) => inputsAmong(definition.signals)),
]);

export async function namesIn(path: string): Promise<readonly string[]> {
  const names = await withFileErrors(path, async () => {
    const text = decodeText(await readFile(path));
    if (!/\.circom$/i.test(path)) {
      const content = parseJson(text);
      // noir_wasm nests its output under `program`.
      return (
        publicInputsSchema.safeParse(content).data ??
        publicInputsSchema.safeParse(Object(content).program).data
      );
    }
    const code = text.replaceAll(/\/\/.*|\/\*[\s\S]*?\*\//g, " ");
    const main = /\bcomponent\s+main\s*(?:\{\s*public\s*\[([^\]]*)\]\s*\}\s*)?=/.exec(code);
    return main === null ? undefined : splitNames(main[1] ?? "");
  });
  if (names !== undefined) return names;
  throw new Problem(
    `${path} doesn't list a circuit's public inputs. Use the .circom file that has the main component, a compiled Noir program, or a circuit definition.`,
  );
}

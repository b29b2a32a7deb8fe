/** The inputs of `submit --each`: the lines of a file, or the files of a folder. Only one is in memory at a time. */
import { createReadStream } from "node:fs";
import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import { encodingOf } from "../../src/api/json-file.ts";
import { warn } from "../commands/output.ts";

export interface Unparsed {
  /** The name of its result: the number of the line, or the name of the file without its extension. */
  readonly name: string;
  /** Names the input in messages, as `inputs.jsonl:7` or as the path of its file. */
  readonly place: string;
  readonly content: Uint8Array | string;
}

/** Each call reads the inputs from the beginning. */
export type InputSet = () => AsyncGenerator<Unparsed>;

const INPUT_FILE = /\.(json|toml)$/i;
/** A request has at most 1 MiB, but a file may have many more spaces. */
const INPUT_BYTES_MAX = 16 * 2 ** 20;
const SKIPPED_SHOWN_MAX = 3;

const tooLarge = (place: string): Problem =>
  new Problem(`${place} is far larger than the 1 MiB of an input: send large inputs as files, with --file.`);

/** Node's `readline` would also end a line at U+2028, which JSON allows in a string. */
async function* linesOf(path: string): AsyncGenerator<Unparsed> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  let rest = "";
  let number = 0;
  function* take(bytes: Uint8Array | undefined): Generator<Unparsed> {
    decoder ??= new TextDecoder(encodingOf(bytes ?? new Uint8Array()), { fatal: true });
    try {
      rest += decoder.decode(bytes, { stream: bytes !== undefined });
    } catch {
      const where = number === 0 ? "" : ` after line ${number}`;
      throw new Problem(`${path} is neither UTF-8 nor UTF-16${where}: save it as UTF-8.`);
    }
    // A carriage return at the end may be the first half of a line break.
    const lines = rest.split(/\r\n|\n|\r(?!$)/);
    rest = bytes === undefined ? "" : (lines.pop() ?? "");
    for (const content of lines) {
      number++;
      if (/[^\s\0]/.test(content)) yield { name: String(number), place: `${path}:${number}`, content };
    }
    if (rest.length > INPUT_BYTES_MAX) throw tooLarge(`${path}:${number + 1}`);
  }
  for await (const bytes of createReadStream(path, { highWaterMark: 2 ** 18 })) yield* take(bytes);
  yield* take(undefined);
}

async function filesIn(folder: string): Promise<InputSet> {
  const visible = (await readdir(folder))
    .filter((file) => !file.startsWith("."))
    .sort(new Intl.Collator("en", { numeric: true }).compare);
  const files = new Map<string, string>();
  const skipped: string[] = [];
  for (const file of visible) {
    const name = file.replace(INPUT_FILE, "");
    if (name === file) skipped.push(file);
    else if (files.has(name))
      throw new Problem(`${files.get(name)} and ${file} in ${folder} would have one result: rename one.`);
    else files.set(name, file);
  }
  if (skipped.length > 0) {
    const more = skipped.length > SKIPPED_SHOWN_MAX ? ` and ${skipped.length - SKIPPED_SHOWN_MAX} more` : "";
    const names = skipped.slice(0, SKIPPED_SHOWN_MAX).join(", ");
    warn(`Only the .json and .toml files of ${folder} are inputs, so this leaves out ${names}${more}.`);
  }
  return async function* () {
    for (const [name, file] of files) {
      const place = join(folder, file);
      const found = await stat(place);
      if (!found.isFile()) throw new Problem(`${place} is not a regular file.`);
      if (found.size > INPUT_BYTES_MAX) throw tooLarge(place);
      yield { name, place, content: await readFile(place) };
    }
  };
}

export async function openInputs(path: string): Promise<InputSet> {
  const found = path === "-" ? undefined : await stat(path);
  if (found?.isDirectory()) return filesIn(path);
  if (found?.isFile()) return () => linesOf(path);
  throw new Problem("--each reads its inputs twice, so it takes no pipe: save them in a file first.");
}

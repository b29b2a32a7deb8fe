/** Plans a `submit --each` run. All inputs are validated before the first one is submitted. */

import { tmpdir } from "node:os";
import { Problem } from "../../process/problem.ts";
import type { CircuitResponse } from "../../src/api/circuits.ts";
import { canonicalJson, sha256Hex } from "../../src/router/util/digest.ts";
import { checkInputSize, parseInputFile } from "../circuits/input.ts";
import { openSource } from "../circuits/source.ts";
import { warnOnce } from "../connection/target.ts";
import { withProgress } from "../terminal/progress.ts";
import { checkInput } from "./bare-input.ts";
import { hashFile, type OwnFile } from "./input-directory.ts";
import { openInputs, type Unparsed } from "./input-set.ts";
import { conflictWithFlags, contentOf, type TaskFlags } from "./request.ts";
import type { ResultDirectory } from "./result-directory.ts";
import { type SealFlags, unsealedMistake } from "./sealing.ts";

export interface Input extends Omit<Unparsed, "content"> {
  readonly given: object;
  /** A hash of everything that determines the input's result. */
  readonly digest: string;
  /** The length of the input's text. */
  readonly size: number;
  readonly own?: OwnFile | undefined;
}

export interface Plan {
  readonly total: number;
  /** The number of inputs whose result an earlier run has saved. */
  readonly saved: number;
  /** With `--as-file`, the total size of the files that remain to be submitted. */
  readonly bytes: number;
  /** The mean {@link Input.size} of the inputs that remain to be submitted. */
  readonly mean_size: number;
  /** The SHA-256 of each `--file`, keyed by name. */
  readonly hashes: Readonly<Record<string, string>>;
  /**
   * Rereads the inputs that have no saved result. With `--as-file`, a file that has disappeared is reported
   * to the callback and skipped.
   */
  remaining(onMistake: (place: string, mistake: string) => void): AsyncGenerator<Input>;
}

interface PlanOptions {
  readonly each: string;
  readonly circuit: CircuitResponse;
  readonly flags: TaskFlags & SealFlags;
  /** With `--as-file`, the name under which each file is attached, and the input that all tasks share. */
  readonly as_file?: { readonly name: string; readonly input: object } | undefined;
  readonly results: ResultDirectory | undefined;
}

type Finding = Input | "saved" | { readonly mistake: string };

const MISTAKES_SHOWN_MAX = 10;
const LOCATIONS_SHOWN_MAX = 5;

/** Collects warnings, and prints each once with the first few locations that triggered it. */
class GroupedWarnings {
  readonly #found = new Map<string, { readonly places: string[]; count: number }>();

  add(text: string, place: string): void {
    const found = this.#found.get(text) ?? { places: [], count: 0 };
    if (found.count++ < LOCATIONS_SHOWN_MAX) found.places.push(place);
    if (this.#found.size < MISTAKES_SHOWN_MAX) this.#found.set(text, found);
  }

  print(): void {
    for (const [text, { places, count }] of this.#found) {
      const more = count > places.length ? ` and ${count - places.length} more` : "";
      warnOnce(text, `In ${places.join(", ")}${more}, ${text}`);
    }
  }
}

export async function planRun(options: PlanOptions): Promise<Plan> {
  const { each, circuit, flags, as_file, results } = options;
  const { file = {}, after: parents } = flags;
  const inputs = await openInputs(each, as_file !== undefined);
  const ownFiles = new Map<string, OwnFile>();
  const hashes: Record<string, string> = {};
  for (const [name, path] of Object.entries(file)) hashes[name] = (await openSource(path, tmpdir())).sha256;

  async function examine(unparsed: Unparsed, warnings?: GroupedWarnings): Promise<Finding> {
    const { name, label, place, content } = unparsed;
    let given: object;
    let text: string;
    let own: OwnFile | undefined;
    try {
      checkInputSize(place, content ?? "");
      given = as_file?.input ?? parseInputFile(place, content ?? "");
      if (as_file === undefined)
        for (const warning of checkInput(given, circuit)) warnings?.add(warning, place);
      else {
        own = await hashFile(place, ownFiles.get(name));
        ownFiles.set(name, own);
      }
      const conflict = conflictWithFlags(given, circuit, flags) ?? unsealedMistake(given, circuit, flags);
      if (conflict !== undefined) return { mistake: `${place} ${conflict}` };
      text = canonicalJson([
        circuit.name,
        circuit.vk_hash,
        contentOf(given, circuit),
        as_file ? { ...hashes, [as_file.name]: own?.sha256 } : hashes,
        ...(parents ? [parents] : []),
      ]);
    } catch (error) {
      if (error instanceof Problem) return { mistake: error.message.replace(/\.$/, "") };
      if (error instanceof RangeError) return { mistake: `${place} is nested too deeply` };
      if (!(error instanceof SyntaxError)) throw error;
      return { mistake: `${place} ${error.message}` };
    }
    const digest = await sha256Hex(text);
    const found = await results?.contentOf(name, digest);
    if (typeof found === "object")
      return {
        mistake: `${found.damaged} is damaged, so ${results?.pathOf(name)} may not be the result of ${place}. Move that result elsewhere to fetch it again`,
      };
    if (found === "unrecorded")
      return {
        mistake: `${results?.pathOf(name)} already exists, but ${results?.records} has no hash of its input. If you moved the results, move their .troika-each directory too. Otherwise, choose a different --out`,
      };
    if (found === "result") return "saved";
    if (found !== "other") return { name, label, place, given, digest, size: content?.length ?? 0, own };
    return {
      mistake: `${results?.pathOf(name)} already exists, and isn't the result of the current ${place}. Move it, or choose a different --out`,
    };
  }

  const counts = { total: 0, saved: 0, wrong: 0, bytes: 0, size: 0 };
  const mistakes: string[] = [];
  const warnings = new GroupedWarnings();
  await withProgress(`Checking ${each}`, async (report) => {
    for await (const unparsed of inputs()) {
      const finding = await examine(unparsed, warnings);
      report(`${++counts.total} inputs`);
      if (finding === "saved") counts.saved++;
      else if (!("mistake" in finding)) {
        counts.bytes += finding.own?.bytes ?? 0;
        counts.size += finding.size;
      } else if (counts.wrong++ < MISTAKES_SHOWN_MAX) mistakes.push(`${finding.mistake}.`);
    }
  });
  warnings.print();
  if (counts.wrong > mistakes.length) mistakes.push(`There are ${counts.wrong - mistakes.length} more.`);
  if (counts.wrong > 0) throw new Problem(["Nothing was submitted:", ...mistakes].join("\n"));
  if (counts.total === 0) throw new Problem(`${each} has no inputs.`);
  return {
    total: counts.total,
    saved: counts.saved,
    bytes: counts.bytes,
    mean_size: counts.size / Math.max(1, counts.total - counts.saved),
    hashes,
    async *remaining(onMistake) {
      for await (const unparsed of inputs()) {
        const finding = await examine(unparsed);
        if (finding === "saved") continue;
        if (!("mistake" in finding)) yield finding;
        else if (as_file !== undefined) onMistake(unparsed.place, finding.mistake);
        else throw new Problem(`${each} changed during the run: ${finding.mistake}.`);
      }
    },
  };
}

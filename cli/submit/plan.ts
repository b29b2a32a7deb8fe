/** What `submit --each` has to do. Every input is checked before the first is submitted. */

import { tmpdir } from "node:os";
import { Problem } from "../../process/problem.ts";
import type { CircuitAnswer } from "../../src/api/circuits.ts";
import { canonicalJson, sha256Hex } from "../../src/router/compute/digest.ts";
import { openSource } from "../circuits/source.ts";
import { warnOnce } from "../commands/target.ts";
import { withProgress } from "../progress.ts";
import type { NamedPaths } from "../transfers.ts";
import { checkInput } from "./bare-input.ts";
import { parseInputFile } from "./input.ts";
import { openInputs, type Unparsed } from "./input-set.ts";
import { contentOf } from "./request.ts";
import type { ResultFolder } from "./result-folder.ts";

export interface Input extends Omit<Unparsed, "content"> {
  readonly given: object;
  /** A hash of everything that decides the input's result. */
  readonly digest: string;
}

export interface Plan {
  readonly total: number;
  /** The number of inputs whose result an earlier run has saved. */
  readonly saved: number;
  /** SHA-256 of each file of `--file`, by its name. */
  readonly hashes: Readonly<Record<string, string>>;
  /** Reads the other inputs again. */
  remaining(): AsyncGenerator<Input>;
}

interface PlanOptions {
  readonly each: string;
  readonly circuit: CircuitAnswer;
  readonly file: NamedPaths | undefined;
  /** The parents that `--after` names. */
  readonly parents?: object | undefined;
  readonly results: ResultFolder | undefined;
}

type Finding = Input | "saved" | { readonly mistake: string };

const MISTAKES_SHOWN_MAX = 10;
const PLACES_SHOWN_MAX = 5;

/** Each warning is shown once, with the first places that cause it. */
class PlacedWarnings {
  readonly #found = new Map<string, { readonly places: string[]; count: number }>();

  add(text: string, place: string): void {
    const found = this.#found.get(text) ?? { places: [], count: 0 };
    if (found.count++ < PLACES_SHOWN_MAX) found.places.push(place);
    if (this.#found.size < MISTAKES_SHOWN_MAX) this.#found.set(text, found);
  }

  print(): void {
    for (const [text, { places, count }] of this.#found) {
      const more = count > places.length ? ` and ${count - places.length} more` : "";
      warnOnce(text, `In ${places.join(", ")}${more}, ${text}`);
    }
  }
}

export async function planRun({ each, circuit, file = {}, parents, results }: PlanOptions): Promise<Plan> {
  const inputs = await openInputs(each);
  const hashes: Record<string, string> = {};
  for (const [name, path] of Object.entries(file)) hashes[name] = (await openSource(path, tmpdir())).sha256;

  async function examine(unparsed: Unparsed, warnings?: PlacedWarnings): Promise<Finding> {
    const { name, place, content } = unparsed;
    let given: object;
    let text: string;
    try {
      given = parseInputFile(place, content);
      for (const warning of checkInput(given, circuit)) warnings?.add(warning, place);
      text = canonicalJson([
        circuit.name,
        circuit.vk_hash,
        contentOf(given, circuit),
        hashes,
        ...(parents ? [parents] : []),
      ]);
    } catch (error) {
      if (error instanceof RangeError) return { mistake: `${place} is nested too deeply` };
      if (!(error instanceof SyntaxError)) throw error;
      return { mistake: `${place} ${error.message}` };
    }
    const digest = await sha256Hex(text);
    const found = await results?.contentOf(name, digest);
    if (found !== "other") return found === "result" ? "saved" : { name, place, given, digest };
    return {
      mistake: `${results?.pathOf(name)} is not the result of ${place} as it is now: move it away, or choose another --out`,
    };
  }

  const counts = { total: 0, saved: 0, wrong: 0 };
  const mistakes: string[] = [];
  const warnings = new PlacedWarnings();
  await withProgress(`Checking ${each}`, async (report) => {
    for await (const unparsed of inputs()) {
      const finding = await examine(unparsed, warnings);
      report(`${++counts.total} inputs`);
      if (finding === "saved") counts.saved++;
      else if ("mistake" in finding && counts.wrong++ < MISTAKES_SHOWN_MAX)
        mistakes.push(`${finding.mistake}.`);
    }
  });
  warnings.print();
  if (counts.wrong > mistakes.length) mistakes.push(`There are ${counts.wrong - mistakes.length} more.`);
  if (counts.wrong > 0) throw new Problem(["Nothing was submitted:", ...mistakes].join("\n"));
  if (counts.total === 0) throw new Problem(`${each} has no inputs.`);
  return {
    total: counts.total,
    saved: counts.saved,
    hashes,
    async *remaining() {
      for await (const unparsed of inputs()) {
        const finding = await examine(unparsed);
        if (finding === "saved") continue;
        if ("mistake" in finding)
          throw new Problem(`${each} has changed during the run: ${finding.mistake}.`);
        yield finding;
      }
    },
  };
}

/**
 * Interprets a line of a long-running program's stdout, for entries with `"strict": true`. Unlike
 * lenient-response.ts, it uses no heuristics.
 */
import { type Fields, failureOf, type JobResponse, programKeyOf } from "./lenient-response.ts";

export interface StrictResponses {
  /** Whether the object is a proof in the format of the circuit's proof system. */
  isResult(object: Fields): boolean;
  /** Called for a line that looks like JSON but isn't a valid response. */
  onIgnored(): void;
}

/**
 * Parses a line as a response. Returns undefined if it is a log line.
 *
 * @param done If set, only a line that ends with this text counts as a success.
 */
export function parseStrictResponse(
  line: string,
  done: string | undefined,
  { isResult, onIgnored }: StrictResponses,
): JobResponse | undefined {
  const object = objectOf(line);
  const hasOnly = (...names: string[]) => Object.keys(object ?? {}).every((key) => names.includes(key));
  const failure = object && failureIn(object);
  if (failure !== undefined)
    return { failure, may_be_log: done !== undefined || !hasOnly("error", "exit", "program_vkey") };
  const succeeds =
    done === undefined
      ? object !== undefined && (hasOnly("error", "exit") || isResult(object))
      : line.trimEnd().endsWith(done);
  if (succeeds) return {};
  if (/^\s*\{|\{\}\s*$/.test(line)) onIgnored();
  return undefined;
}

/**
 * Parses a line as a JSON object. Indented lines are ignored, because they may be part of a multi-line log
 * entry.
 */
function objectOf(line: string): Fields | undefined {
  const text = line.replace(/^\uFEFF/, "");
  try {
    return text.startsWith("{") ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}

function failureIn(object: Fields): JobResponse["failure"] {
  const { error = null, exit = 0 } = object;
  if (error === null && exit === 0) return undefined;
  const [field, value] = error === null ? ["exit", exit] : ["error", error];
  const stderr =
    typeof error === "string" && error !== ""
      ? error
      : `The program responded with "${field}": ${JSON.stringify(value)}.`;
  return { ...failureOf(object, field), ...programKeyOf(object), stderr };
}

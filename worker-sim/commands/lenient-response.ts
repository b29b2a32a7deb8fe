/**
 * Uses heuristics to interpret a line of a long-running program's stdout, for entries without `strict`.
 * Existing programs rely on these heuristics, so they must not change. New programs should follow the
 * protocol in strict-response.ts.
 */
import { constants } from "node:os";
import { objectsIn } from "../subprocess/json-in-log.ts";

export type Fields = Readonly<Record<string, unknown>>;

export interface JobResponse {
  /** Set if the job failed. It describes the failure as if a one-shot command had exited. */
  readonly failure?: {
    readonly code: number | null;
    readonly signal: string | null;
    readonly stderr: string;
    /** The program's actual key, which it reports if that differs from the circuit's `program_vkey`. */
    readonly program_vkey?: string;
  };
  /** Whether this might only be a log line, with the real response still to come. */
  readonly may_be_log?: boolean;
  readonly undocumented?: boolean;
}

const LEVELS = ["level", "lvl", "severity"];
const RESULT_FIELDS = ["proof", "seal"];
const OUTCOME_FIELDS = ["error", "exit", "ok", "success"];
/**
 * Alternative names for the `error` field that are common in other languages. They also appear in log lines.
 */
const ERROR_ALIASES = ["err", "errors", "exception"];
/** Field names that other languages use for a child process's exit code. */
const EXIT_ALIASES = ["exitcode", "exit_code", "returncode"];
const EMPTY_ERRORS = ["null", "false", "0", '""', "[]"];
/**
 * Detects an error in a line that isn't valid JSON. Python prints dicts with single quotes, and a shell
 * script may not escape the quotes in a message.
 */
const ERROR_IN_TEXT =
  /["'](?:err|errors?|exception)["']\s*:\s*\[?["'][^"']|["'](?:ok|success)["']\s*:\s*false|["']status["']\s*:\s*["'](?:error|fail|failed|failure)["']/i;

/** Parses a line as a response. Returns undefined if it is a log line. */
export function parseLenientResponse(line: string): JobResponse | undefined {
  if (!line.startsWith("{")) return undefined;
  const [written] = objectsIn(line);
  if (written === undefined)
    return ERROR_IN_TEXT.test(line)
      ? { failure: { code: 1, signal: null, stderr: line } }
      : { undocumented: true };
  const object = Object.fromEntries(
    Object.entries(written).map(([key, value]) => [key.toLowerCase(), value]),
  );
  const has = (names: readonly string[], fields = object): boolean => names.some((name) => name in fields);
  const failing = Object.keys(written).flatMap((key) => (fails(key, written[key]) ? key.toLowerCase() : []));
  const hasLevel = has(LEVELS, written);
  // Structured loggers use these fields for non-fatal errors, so they don't indicate a failure if the line
  // has a log level.
  const logged = hasLevel ? [...ERROR_ALIASES, "status", ...("level" in written ? ["error"] : [])] : [];
  const ends = failing.some((name) => !logged.includes(name)) || has([...RESULT_FIELDS, "exit"]);
  if (!ends && (hasLevel || ("msg" in written && !has(OUTCOME_FIELDS)))) return undefined;
  const field = ["error", ...ERROR_ALIASES].find((name) => failing.includes(name)) ?? failing[0];
  if (field !== undefined)
    return {
      failure: { ...failureOf(object, field), ...programKeyOf(object) },
      may_be_log: has([...LEVELS, "msg"]) && !has(["exit"]),
    };
  const undocumented = Object.keys(object).length > 0 && !has([...RESULT_FIELDS, ...OUTCOME_FIELDS]);
  const likeExit = EXIT_ALIASES.find((name) => Number(object[name]));
  if (!undocumented || likeExit === undefined) return { undocumented };
  // Report 65 as a generic failure. We treat 65 as invalid input, which fails the task permanently, but this
  // code came from the program's child process and may mean something else.
  const exit = Number(object[likeExit]) === 65 ? 1 : object[likeExit];
  return { failure: failureOf({ ...object, exit }, likeExit), may_be_log: true };
}

function fails(key: string, value: unknown): boolean {
  const [name, json] = [key.toLowerCase(), JSON.stringify(value)];
  if (name === "exit") return String(value) !== "0";
  if (name === "ok" || name === "success") return /^(?:false|0|"false")$/i.test(json);
  if (name === "status") return /^"(?:error|fail|failed|failure)"$/i.test(json);
  if (name !== "error" && !ERROR_ALIASES.includes(name)) return false;
  // Go marshals an `error` value as {}, so that counts as a failure. The exceptions are `errors` and the
  // documented `error` field, where {} has always meant no error.
  return json === "{}" ? key !== "error" && name !== "errors" : !EMPTY_ERRORS.includes(json);
}

export function programKeyOf({ program_vkey: key }: Fields): { readonly program_vkey?: string } {
  return typeof key === "string" && /^0x[0-9a-f]{64}$/i.test(key) ? { program_vkey: key.toLowerCase() } : {};
}

export function failureOf(object: Fields, field: string): NonNullable<JobResponse["failure"]> {
  const { [field]: value, exit, msg, message = msg } = object;
  const text = typeof value === "string" ? value : JSON.stringify(value);
  const said = typeof message === "string" ? `: ${message}` : ".";
  const stderr =
    field === "error" || ERROR_ALIASES.includes(field)
      ? text
      : `The program responded with "${field}": ${text}${said}`;
  const code = Number(exit);
  // Python reports a child that was killed by signal N as exit code -N.
  const [signal] = Object.entries(constants.signals).find(([, number]) => number === -code) ?? [];
  if (signal !== undefined) return { code: null, signal, stderr };
  return { code: Number.isInteger(code) && code >= 1 && code <= 255 ? code : 1, signal: null, stderr };
}

/** What a line on the stdout of a resident program means. If in doubt it is a failure, because half a result must complete no task. */
import { constants } from "node:os";
import { objectsIn } from "./json-in-log.ts";

type Fields = Readonly<Record<string, unknown>>;

export interface JobAnswer {
  /** The end that a command would have had. */
  readonly failure?: {
    readonly code: number | null;
    readonly signal: string | null;
    readonly stderr: string;
  };
  /** The line may be a log line, and then the real answer is yet to come. */
  readonly may_be_log?: boolean;
  readonly undocumented?: boolean;
}

const LEVELS = ["level", "lvl", "severity"];
const OF_RESULT = ["proof", "seal"];
const OF_OUTCOME = ["error", "exit", "ok", "success"];
const EMPTY_ERRORS = [undefined, "null", "false", "0", '""', "{}", "[]"];
/** Python prints its own notation, and a shell script may not escape the quotes in a message. */
const ERROR_IN_TEXT = /["']error["']\s*:\s*["'][^"']|["'](?:ok|success)["']\s*:\s*false/i;

/** Returns undefined for a log line. */
export function answerIn(line: string): JobAnswer | undefined {
  if (!line.startsWith("{")) return undefined;
  const [object] = objectsIn(line);
  if (object === undefined)
    return ERROR_IN_TEXT.test(line)
      ? { failure: { code: 1, signal: null, stderr: line } }
      : { undocumented: true };
  const has = (names: readonly string[]): boolean => names.some((name) => name in object);
  // Go's loggers write `level` and `error` for errors that the program survives.
  const fails = failingField("level" in object ? { ...object, error: "" } : object) !== undefined;
  const ends = fails || has([...OF_RESULT, "exit"]);
  if (!ends && (has(LEVELS) || (has(["msg"]) && !has(OF_OUTCOME)))) return undefined;
  const field = failingField(object);
  if (field !== undefined)
    return { failure: failureOf(object, field), may_be_log: has([...LEVELS, "msg"]) && !has(["exit"]) };
  return { undocumented: Object.keys(object).length > 0 && !has([...OF_RESULT, ...OF_OUTCOME]) };
}

function failingField(object: Fields): string | undefined {
  if (!EMPTY_ERRORS.includes(JSON.stringify(object.error))) return "error";
  if ("exit" in object && String(object.exit) !== "0") return "exit";
  return ["ok", "success"].find((name) => object[name] === false);
}

function failureOf(object: Fields, field: string): NonNullable<JobAnswer["failure"]> {
  const { [field]: value, exit, msg, message = msg } = object;
  const text = typeof value === "string" ? value : JSON.stringify(value);
  const said = typeof message === "string" ? `: ${message}` : ".";
  const stderr = field === "error" ? text : `The program answered with "${field}": ${text}${said}`;
  const code = Number(exit);
  // Python reports a child that a signal has ended with the negative number of that signal.
  const [signal] = Object.entries(constants.signals).find(([, number]) => number === -code) ?? [];
  if (signal !== undefined) return { code: null, signal, stderr };
  return { code: Number.isInteger(code) && code >= 1 && code <= 255 ? code : 1, signal: null, stderr };
}

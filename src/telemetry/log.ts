/**
 * Writes one line for each event, with `key=value` pairs, or an object. Must not be called with inputs, blindings, proofs or tokens.
 */
import { printable } from "./printable.ts";

export interface LogEvent {
  /** Default: `info`. */
  readonly level?: "info" | "warn" | "error";
  /** `router`, `coordinator-1`, … */
  readonly replica: string;
  readonly request_id?: string | undefined;
  /** The message, like `raft: election won`. */
  readonly message?: string;
  readonly [field: string]: string | number | boolean | undefined;
}

function pair(name: string, value: string | number | boolean): string {
  const text = String(value);
  return `${name}=${/^[^\s"=]+$/.test(text) ? text : JSON.stringify(text)}`;
}

/** The line for an event: time, level, replica and request id first, without undefined fields. */
export function logLine(event: LogEvent, now: number): string {
  const { level = "info", replica, request_id, message, ...fields } = event;
  const parts = [pair("time", new Date(now).toISOString()), pair("level", level), pair("replica", replica)];
  if (request_id !== undefined) parts.push(pair("request_id", request_id));
  if (message !== undefined) parts.push(message);
  for (const [name, value] of Object.entries(fields)) {
    if (value !== undefined) parts.push(pair(name, value));
  }
  return printable(parts.join(" "));
}

export type LogFormat = "text" | "json";
let format: LogFormat = "text";

/**
 * Sets the format for the whole isolate. Workers Logs indexes only the fields of objects, and takes the level from the
 * method of `console`.
 */
export function setLogFormat(chosen: LogFormat): void {
  format = chosen;
}

export function log(event: LogEvent): void {
  const { level = "info" } = event;
  if (format === "json") console[level]({ ...event, level });
  else console.log(logLine(event, Date.now()));
}

/** An error as text, with its stack. */
export function describeError(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}

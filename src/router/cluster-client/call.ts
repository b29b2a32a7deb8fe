/**
 * Makes a single call, or "attempt", from the router to a replica, for JSON, a stream or a WebSocket. An
 * attempt never throws: either the replica responds or declines, or the result is `broken`. Retries are
 * handled in leader-request.ts.
 */

import type { Problem } from "../../api/problem.ts";
import { ExpiredCertificate, HostMismatch } from "../../protocol/host-mismatch.ts";
import { decode, type JsonText } from "../../protocol/json-text.ts";
import type { Declined, ReplicaCalls, ReplicaName, ReplicaStreams } from "../../protocol/rpc.ts";
import { isOverloaded } from "../../protocol/stubs.ts";
import { startTimer } from "../../runtime/timers.ts";
import type { Refused } from "../../state-machine/outcomes.ts";
import type { CallOptions, Transport } from "./transport.ts";

export type AttemptResult<Value> =
  | { readonly type: "answer"; readonly value: Value }
  | Declined
  /** The call failed or its response was unreadable, so its outcome is unknown. */
  | Broken;

/** Why a replica can't be reached. */
export type Unreachable = Pick<Problem, "detail" | "mismatch">;

interface Broken extends Unreachable {
  readonly type: "broken";
  /**
   * Set if Cloudflare reports that the replica is overloaded. With `shed`, it dropped the call before
   * delivery, so the call had no effect. With `failed`, the outcome is unknown.
   */
  readonly overloaded?: "shed" | "failed";
}

/**
 * The response header in which a read reports the index of the last log entry that the replica had applied.
 */
export const APPLIED_INDEX_HEADER = "x-raft-applied-index";

const declinedTypes: ReadonlySet<unknown> = new Set([
  "not-leader",
  "unavailable",
  "outcome-unknown",
  "stopped",
]);

export interface Attempt<Value> {
  readonly replica: ReplicaName;
  /** Resolves with the attempt's outcome, and never rejects. */
  readonly result: Promise<AttemptResult<Value>>;
  /**
   * Abandons this attempt. Don't call it after a successful response, because that would cut off the stream.
   */
  abandon(): void;
}

export interface AttemptOptions extends CallOptions {
  readonly timeout_ms?: number;
}

function isDeclined(value: unknown): value is Declined {
  return typeof value === "object" && value !== null && "type" in value && declinedTypes.has(value.type);
}

/** Starts one call. `Value` narrows the call's responses to those that are possible for this request. */
export function startAttempt<
  Path extends keyof ReplicaCalls,
  Value extends ReplicaCalls[Path]["response"] = ReplicaCalls[Path]["response"],
>(
  transport: Transport,
  replica: ReplicaName,
  path: Path,
  request: JsonText<ReplicaCalls[Path]["request"]>,
  { timeout_ms, ...call }: AttemptOptions,
): Attempt<Value> {
  const response = transport
    .ask(replica, path, request, call)
    .then((text) => decode(text) as Value | Declined);
  const attempt = attemptOf(replica, response);
  return timeout_ms === undefined
    ? attempt
    : { ...attempt, result: within(timeout_ms, replica, attempt.result) };
}

export function attemptOf<Value>(replica: ReplicaName, response: Promise<Value | Declined>): Attempt<Value> {
  return {
    replica,
    result: response.then(resultOf).catch((error: unknown) => brokenBy(replica, error)),
    // Durable Object RPC calls can't be canceled. The runtime ends them once the router has responded to its
    // own request.
    abandon: () => {},
  };
}

function resultOf<Value>(response: Value | Declined): AttemptResult<Value> {
  return isDeclined(response) ? response : { type: "answer", value: response };
}

function brokenBy(replica: ReplicaName, error: unknown): Broken {
  if (error instanceof HostMismatch) {
    const mismatch = error instanceof ExpiredCertificate ? "certificate-expired" : "wrong-key";
    return { type: "broken", detail: error.message, mismatch };
  }
  const detail = `${replica}: ${error instanceof Error ? error.message : String(error)}`;
  if (!isOverloaded(error)) return { type: "broken", detail };
  // Cloudflare also sets `overloaded` when it resets a Durable Object that has run out of memory or storage
  // time. That object may have written, so only the message below proves that the call had no effect.
  return {
    type: "broken",
    detail,
    overloaded: /Durable Object is overloaded/.test(detail) ? "shed" : "failed",
  };
}

/** Waits for `result`, but returns `broken` after `timeoutMs`. The underlying call isn't canceled. */
export async function within<Value>(
  timeoutMs: number,
  replica: ReplicaName,
  result: Promise<AttemptResult<Value>>,
): Promise<AttemptResult<Value>> {
  const tooLate = Promise.withResolvers<AttemptResult<Value>>();
  const stopTimer = startTimer(timeoutMs, () => tooLate.resolve(brokenBy(replica, "timed out")));
  try {
    return await Promise.race([result, tooLate.promise]);
  } finally {
    stopTimer();
  }
}

/** Starts a call that returns a stream. Abandoning the attempt aborts the stream. */
export function startStream<Path extends keyof ReplicaStreams>(
  transport: Transport,
  replica: ReplicaName,
  path: Path,
  request: JsonText<ReplicaStreams[Path]["request"]>,
): Attempt<Response | ReplicaStreams[Path]["response"]> {
  const controller = new AbortController();
  const opened = async (): Promise<Response | ReplicaStreams[Path]["response"] | Declined> => {
    const response = await transport.stream(replica, path, request, controller.signal);
    if (response.ok) return response;
    if (response.status === 409) return JSON.parse(await response.text());
    await response.body?.cancel();
    throw new Error(`it returned HTTP ${response.status}`);
  };
  return {
    ...attemptOf(replica, opened()),
    abandon: () => controller.abort(new Error("another replica responded")),
  };
}

/** Starts opening a WebSocket. Abandoning the attempt closes the socket. */
export function startSocket(
  transport: Transport,
  replica: ReplicaName,
  path: string,
): Attempt<Response | Refused> {
  const controller = new AbortController();
  const opened = async (): Promise<Response | Refused | Declined> => {
    const response = await transport.open(replica, path, controller.signal);
    return response.status === 101 ? response : JSON.parse(await response.text());
  };
  return {
    ...attemptOf(replica, opened()),
    abandon: () => controller.abort(new Error("another replica responded")),
  };
}

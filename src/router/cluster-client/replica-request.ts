/**
 * Requests that are meant for one particular replica, and so are never redirected to the leader: reading that
 * replica's own state, and injecting a fault into it.
 */

import { problem, type Result } from "../../api/problem.ts";
import { encode } from "../../protocol/json-text.ts";
import type { Fault, Observations, Observe, ReplicaName } from "../../protocol/rpc.ts";
import { sleep } from "../../runtime/timers.ts";
import { type AttemptOptions, type AttemptResult, startAttempt } from "./call.ts";
import { stoppedProblem, unreachableProblem } from "./problems.ts";
import type { Transport } from "./transport.ts";

const FAULT_RETRY_DELAY_MS = 50;

/** Asks one replica for its own status, without retries. It never rejects. */
export async function observeOnce<What extends keyof Observations>(
  transport: Transport,
  replica: ReplicaName,
  what: What,
  { doubt, probe, ...options }: AttemptOptions & Pick<Observe, "doubt" | "probe">,
): Promise<AttemptResult<Observations[What]>> {
  const request = encode({ what, ...(doubt && { doubt }), ...(probe && { probe }) });
  const response = await startAttempt(transport, replica, "/observe", request, options).result;
  // The cast is needed because the type of the result depends on `what`, which `ReplicaCalls` cannot express.
  return response.type === "answer"
    ? { type: "answer", value: response.value.result as Observations[What] }
    : response;
}

/** Converts an attempt's result to either its value or a problem for the client. */
export function resultOf<Value>(replica: ReplicaName, response: AttemptResult<Value>): Result<Value> {
  switch (response.type) {
    case "answer":
      return { ok: true, value: response.value };
    case "stopped":
      return { ok: false, problem: stoppedProblem(replica) };
    case "broken":
      return { ok: false, problem: unreachableProblem(replica, response) };
    case "unavailable":
      return { ok: false, problem: problem(response.code, response.detail) };
    default:
      return { ok: false, problem: unreachableProblem(replica, { detail: `it returned ${response.type}` }) };
  }
}

/**
 * Injects a fault for testing, and retries until the replica confirms it or the deadline passes. Even a reset
 * can be confirmed, because the replica responds before it shuts down.
 */
export async function setFault(
  transport: Transport,
  replica: ReplicaName,
  fault: Fault,
  { request_id, deadline }: { readonly request_id: string; readonly deadline: number },
): Promise<Result<object>> {
  for (;;) {
    const options = { request_id, timeout_ms: Math.max(1, deadline - Date.now()) };
    const response = await startAttempt(transport, replica, "/fault", encode(fault), options).result;
    if (response.type === "answer") return { ok: true, value: response.value.result };
    const cause = response.type === "broken" ? response : { detail: `it returned ${response.type}` };
    if (Date.now() + FAULT_RETRY_DELAY_MS >= deadline) {
      return { ok: false, problem: unreachableProblem(replica, cause) };
    }
    await sleep(FAULT_RETRY_DELAY_MS);
  }
}

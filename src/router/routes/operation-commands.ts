/** Converts a submitted operation to a command, and the command's outcome to a result. PUTs and batches share this. */
import type * as z from "zod";
import type { OperationStanding, operationSubmission } from "../../api/operations.ts";
import { problem, type Result } from "../../api/problem.ts";
import { renderOperationStatus } from "../../api/render.ts";
import { type CommandBody, isStoreFull, type Outcome } from "../../state-machine/index.ts";
import { writeExactJson } from "../../util/exact-numbers.ts";
import { utf8Length } from "../../util/utf8.ts";
import { canonicalJson, sha256Hex } from "../util/digest.ts";
import { outcomeOf } from "./requests.ts";

type Submitted = z.output<typeof operationSubmission>;
export type PutOperationBody = Extract<CommandBody, { readonly type: "put-operation" }>;

const FULL_STORE_ADVICE =
  "The store for operations is full. Wait for some to expire, or have an operator run `troika operations delete --through INDEX`. A shorter ttl_ms prevents this";

/** Computes the operation's `not_after` deadline. The operation fails if it is committed later than that. */
function expiryOf({ timestamp, ttl_ms }: Submitted): Pick<PutOperationBody, "not_after"> {
  if (timestamp === undefined || ttl_ms === undefined) return {};
  return { not_after: (typeof timestamp === "number" ? timestamp : Date.parse(timestamp)) + ttl_ms };
}

/** Builds the command for a valid submission. `exact` is the same submission, with its numbers as they were written. */
export async function putCommand(
  operationId: string,
  submitted: Submitted,
  { exact, ttl_ms }: { readonly exact: unknown; readonly ttl_ms: number },
): Promise<PutOperationBody> {
  const { type, daemon_id, timestamp, schema_version } = submitted;
  const sent = (exact as { readonly payload: unknown }).payload;
  const payload = writeExactJson(sent);
  // Only an object or a list can contain keys to sort.
  const canonical = typeof sent === "object" ? canonicalJson(sent) : payload;
  const operation = {
    operation_id: operationId,
    type,
    payload,
    payload_bytes: utf8Length(payload),
    digest: await sha256Hex(`${type}\n${canonical}`),
    schema_version,
    ...(daemon_id !== undefined && { daemon_id }),
    ...(timestamp !== undefined && { timestamp }),
  };
  return { type: "put-operation", operation, ttl_ms, ...expiryOf(submitted) };
}

/** Returns the status of a committed operation, or the problem if it was rejected or has failed. */
export function committedStatus(outcome: Outcome): Result<OperationStanding> {
  const applied = outcomeOf(outcome, "operation-applied");
  if (!applied.ok) return applied;
  const { operation_id, state, error = "" } = applied.value;
  const status = renderOperationStatus(applied.value);
  if (state !== "FAILED") return { ok: true, value: status };
  const detail = `operation ${operation_id} failed: ${error}${isStoreFull(error) ? `. ${FULL_STORE_ADVICE}` : ""}`;
  return { ok: false, problem: problem("operation-failed", detail, { extra: status }) };
}

/**
 * Renders leases for the workers that hold them. Apart from exports, this is the only way that task inputs
 * and blindings leave the cluster.
 */

import { renderCondition, renderTime, withoutUndefined } from "../../api/render.ts";
import type { SealedInput } from "../../api/sealed.ts";
import type { LeaseOffer } from "../../api/workers.ts";
import { circuitsOf } from "../../proofs/built-in/index.ts";
import { taskContext } from "../../proofs/encoding/context.ts";
import type { LeaseGrant } from "../../state-machine/outcomes.ts";
import { mayUseCircuit } from "../../state-machine/owners.ts";
import { LEASE_PERIODS_UNTIL_DEAD } from "../../state-machine/records.ts";
import { verbatim } from "../../util/exact-numbers.ts";
import { knownLeases } from "../cluster-client/known-leases.ts";
import type { RequestContext } from "../route.ts";

/**
 * Restores an input to the form in which the client sent it. Some inputs are stored as JSON text.
 */
function renderInput(stored: unknown): LeaseOffer["input"] {
  return typeof stored === "string" ? verbatim(stored) : { ...(stored as object) };
}

function renderSealed(recipient: string, { troika_envelope: envelope, input, expect }: SealedInput) {
  return { input: renderInput(input), sealed: { recipient, envelope }, ...withoutUndefined({ expect }) };
}

function filesAndParents({ files: all = {} }: LeaseGrant): Pick<LeaseOffer, "files" | "after"> {
  const offer: Pick<LeaseOffer, "files" | "after"> = {};
  for (const [name, file] of Object.entries(all)) {
    if ("parent" in file) offer.after = Object.assign(offer.after ?? {}, { [name]: file.parent });
    else offer.files = Object.assign(offer.files ?? {}, { [name]: file });
  }
  return offer;
}

function renderLease(grant: LeaseGrant, leaseMs: number): LeaseOffer {
  const { lease_id, task_id, attempt, circuit: name, input, blinding, public_inputs, max_runtime_ms } = grant;
  const circuit = circuitsOf({ bench: true }).get(name);
  const secrets = circuit && { blinding, context: taskContext(circuit.name, circuit.vk_hash, task_id) };
  // The grant has no expiry time if a new leader hasn't received a heartbeat from the worker yet.
  const { expires_at = grant.granted_at + LEASE_PERIODS_UNTIL_DEAD * leaseMs } = grant;
  return {
    lease_id,
    task_id,
    attempt,
    circuit: name,
    ...(grant.sealed_to === undefined
      ? { input: { ...renderInput(input), ...secrets }, ...renderCondition(grant) }
      : renderSealed(grant.sealed_to, input as SealedInput)),
    public_inputs: [...public_inputs],
    expires_at: renderTime(expires_at),
    ...withoutUndefined({
      ...filesAndParents(grant),
      context: grant.context,
      max_runtime_ms,
      calculators: grant.calculators && [...grant.calculators],
      proved_before: grant.proved_before,
      ahead_of: grant.ahead_of,
      halted: grant.halted,
    }),
  };
}

/**
 * Renders leases for a worker, and caches them so that completing one needs no read. Omits leases for
 * circuits that the token may not use, which a worker can still hold from before its token was limited.
 */
export function renderAndCacheLeases(
  { caller, configuration: { lease_ms } }: Pick<RequestContext, "caller" | "configuration">,
  workerId: string,
  grants: readonly LeaseGrant[],
): readonly LeaseOffer[] {
  return grants
    .filter(({ circuit }) => mayUseCircuit(circuit, caller))
    .map((grant) => {
      knownLeases.granted(workerId, grant);
      return renderLease(grant, lease_ms);
    });
}

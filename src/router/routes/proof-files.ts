/**
 * Verifies proofs that are uploaded as files. The verifier blocks the thread for one long step, and when
 * self-hosted, a replica shares that thread. We therefore verify these proofs one at a time, with a gap
 * between them for heartbeats, and keep only a few in memory.
 */

import { bytesToHex } from "@noble/hashes/utils.js";
import { problem, type Result } from "../../api/problem.ts";
import { markDamaged } from "../../files/damage.ts";
import { chunksOf } from "../../files/read-chunks.ts";
import { PROOF_BYTES_MAX } from "../../proofs/systems/sp1-compressed/proof-file.ts";
import type { Rejection } from "../../proofs/verification/malformed.ts";
import { runToCompletion } from "../../proofs/verification/steps.ts";
import type { ProofVerdict, TaskCircuit, TaskStatement } from "../circuits/lookup.ts";
import { FORWARD_MS } from "../cluster-client/cluster-client.ts";
import { countVerification } from "../http-metrics.ts";
import type { RequestContext } from "../route.ts";
import { BufferSemaphore } from "../util/buffer-semaphore.ts";
import { tooBusy } from "../util/concurrency-limiter.ts";
import { Cooldown } from "../util/cooldown.ts";
import { awaitStore, type Found, findFile } from "./files.ts";
import { propose } from "./requests.ts";

const PROOFS_IN_MEMORY_MAX = 4;
const PAUSE_HEARTBEATS = 2;

const TOO_BUSY: Result<never> = { ok: false, problem: tooBusy("proof verifications") };

const semaphore = new BufferSemaphore(PROOFS_IN_MEMORY_MAX);
const cooldown = new Cooldown();

/**
 * Reads a file and rechecks its hash. Clients check their downloads against that hash, so this ensures that
 * we verify the same bytes that they will receive.
 */
async function bytesOf(context: RequestContext, { store, file }: Found): Promise<Uint8Array> {
  const bytes = new Uint8Array(file.bytes);
  let at = 0;
  for await (const chunk of chunksOf(store, file, { offset: 0, length: file.bytes })) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  if (bytesToHex(new Uint8Array(await crypto.subtle.digest("SHA-256", bytes))) === file.sha256) return bytes;
  // Keep the prover's next upload from being deduplicated to the corrupt file, which we can't delete if a task
  // uses it.
  const deleted = await propose(context, { type: "delete-file", file_id: file.file_id }, "done");
  if (!deleted.ok) await markDamaged(store, file.file_id);
  throw new Error(
    `the stored content of file ${file.file_id} differs from what was uploaded: upload the file again`,
  );
}

/**
 * Verifies the file that `proof` refers to. Only an invalid verdict fails the attempt. If we return a problem
 * instead, the prover retries its completion.
 */
export async function verifyProofFile(
  context: RequestContext,
  circuit: TaskCircuit,
  proof: unknown,
  statement: Pick<TaskStatement, "public_inputs" | "expected_values">,
): Promise<Result<ProofVerdict>> {
  const { file_id } = Object(proof);
  // Both rejections blame the machine, because another prover could still complete the task.
  const refused = (reason: string, fault: Pick<Rejection, "wrong_prover" | "damaged_file">) =>
    ({ ok: true, value: { valid: false, reason, ...fault } }) as const;
  if (typeof file_id !== "string" || file_id.length > 128)
    return refused("the proof must be a reference to an uploaded file: {file_id}", { wrong_prover: true });
  const found = await findFile(context, file_id, "upload");
  if (!found.ok) return found;
  const { state, bytes } = found.value.file;
  if (state !== "complete")
    return { ok: false, problem: problem("file-not-found", `the upload of file ${file_id} is not complete`) };
  if (bytes > PROOF_BYTES_MAX)
    return refused(
      `the file is ${bytes} bytes, but the limit for a proof is ${PROOF_BYTES_MAX}: check the prover's mode and the size of the public values`,
      { damaged_file: true },
    );

  const verifying = semaphore.run<Result<ProofVerdict>>(async () => {
    if (!(await context.memory.reserve(bytes))) return TOO_BUSY;
    const read = await awaitStore(context, bytesOf(context, found.value), "reads");
    if (!read.ok) return read;
    const pauseMs = PAUSE_HEARTBEATS * context.configuration.heartbeat_ms;
    try {
      const { began, verdict } = await cooldown.run(pauseMs, () => ({
        began: Date.now(),
        verdict: runToCompletion(circuit.verify(read.value, undefined, statement)),
      }));
      countVerification(circuit.name, verdict.valid, Date.now() - began);
      return { ok: true, value: verdict.valid ? { ...verdict, proof: { file_id } } : verdict };
    } finally {
      context.cluster.extend(Date.now() + FORWARD_MS - context.cluster.deadline);
    }
  });
  return verifying ?? TOO_BUSY;
}

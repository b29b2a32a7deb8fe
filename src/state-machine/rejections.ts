/** What pools and the leader share to decide whether a rejected input or witness fails its task. */

/** The error code for a rejection that another attempt has to confirm. */
export const UNCONFIRMED = "input-unconfirmed";
/** The error code for a confirmed `wasm-mismatch` whose task another worker might still prove. */
export const MISMATCH_DEFERRED = "mismatch-deferred";
/**
 * The capability that a worker advertises if its pool has neither a prover command nor a witness command, and
 * therefore depends on the circuit's wasm.
 */
export const WASM_ONLY = "wasm-only";

/** Whether an attempt rejected the input or the witness, but left the task open. */
export function isRejection({ error = "" }: { readonly error?: string | undefined }): boolean {
  return error.startsWith(UNCONFIRMED) || error.startsWith(MISMATCH_DEFERRED);
}

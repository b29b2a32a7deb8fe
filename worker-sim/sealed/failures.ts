/** What the cluster is told when a sealed task fails. The text depends on nothing but the code, because any other may quote a secret. */
import { ProverError, type ProverErrorCode } from "../prover/prover-error.ts";

const REASONS = {
  "identity-missing": "This pool does not have the key of the task.",
  "envelope-unreadable":
    "The envelope or a file of the task cannot be decrypted: it was changed or cut, or is encrypted to another key.",
  "envelope-invalid":
    "The envelope does not hold JSON of the form {circuit, input, public?, expect?, files?, result_to?}.",
  "envelope-mismatch":
    "The envelope was sealed for another task: the circuit, the public inputs, expect or the files differ.",
  "input-unconfirmed":
    "The pool rejected the input or the witness, but the fault may lie with its own calculator or prover. The task waits for another attempt to confirm it.",
  "wrong-registration":
    "The circuit is registered with its public inputs in another order than its calculator has them.",
  "wasm-mismatch":
    "The circuit's wasm and zkey don't match. Rebuild both, and register them under a new name with --try input.json.",
  "result-to-missing": "The result of an external circuit is sealed too, so the envelope needs result_to.",
} as const satisfies Partial<Record<ProverErrorCode, string>>;

const WITHHELD = "The task is sealed, so the reason is withheld. A pool with LOG_SEALED_ERRORS=on logs it.";

export function sealedError(code: keyof typeof REASONS, cause?: unknown): ProverError {
  return new ProverError(code, cause === undefined ? REASONS[code] : `${REASONS[code]} ${cause}`);
}

export function sealedMessage(code: ProverErrorCode): string {
  return (REASONS as Partial<Record<ProverErrorCode, string>>)[code] ?? WITHHELD;
}

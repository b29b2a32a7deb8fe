// The common part of all built-in circuits with Groth16 proofs over BN254.

import { taskContext } from "../encoding/context.ts";
import { verifyingKeyHash } from "../encoding/verifying-key.ts";
import type { CanonicalInput } from "../inputs/canonical.ts";
import { keyVerifier } from "../systems/circom/protocol.ts";
import type { VerifyingKey } from "../systems/groth16/key.ts";
import { groth16 } from "../systems/groth16/protocol.ts";
import { difference } from "../verification/expected.ts";
import type { Verdict } from "../verification/malformed.ts";
import { rejectionOf } from "../verification/malformed.ts";
import type { StoredProof } from "../verification/narrowing.ts";
import { runToCompletion, type Steps } from "../verification/steps.ts";
import type { Circuit, Contradiction, Signal, Statement, WitnessInput } from "./circuit.ts";

interface CircuitTask<Input> {
  readonly input: Input;
  /** 248 random bits that only the cluster and the worker know. */
  readonly blinding: bigint;
  /** A hash of the circuit, key and task. The circuit exposes it as a public signal, or as part of one. */
  readonly context: bigint;
}

interface Groth16Circuit<Input extends CanonicalInput>
  extends Pick<Circuit<Input>, "name" | "circuit_type" | "description" | "setup" | "signals" | "input"> {
  readonly verifying_key: VerifyingKey;
  contradiction?(input: Input): Steps<Contradiction | undefined>;
  statement(task: CircuitTask<Input>): Steps<Statement>;
  witness(task: CircuitTask<Input>): WitnessInput;
}

/**
 * The hashes of the keys that the circuits were first released with. Stored tasks have content hashes without
 * a salt, which stand for these keys, so don't update this list when a key is replaced.
 */
const ORIGINAL_KEYS: ReadonlySet<string> = new Set([
  "85cddf9bcef1b1361489453c93285e106858eae781ca60cd7910ec386984b601",
  "d466c6e62ed1bcdab30d4135e462218bc37a5811a2c0b45f6a92a8f9693dd000",
  "382338b133a09df472417ddd2849acf0f81cabcf0acfb2369dd92934c9328e4b",
  "2eea983c647eaef981ad5cfd544e05301a97d72a10665605bf4603e004760d54",
  "deb32503bd679a3730289fe79319df0ccf0bf5dab279360f10f5ecd29611ce6d",
]);

export function groth16Circuit<Input extends CanonicalInput>(own: Groth16Circuit<Input>): Circuit<Input> {
  const { name, verifying_key, signals, input } = own;
  const vkHash = verifyingKeyHash(verifying_key);
  const verifyProof = keyVerifier(groth16, verifying_key);
  function* verifyInSteps(
    proof: unknown,
    publicInputs: unknown,
    expected: readonly string[],
  ): Steps<Verdict> {
    const error = difference(publicInputs, expected);
    return error === undefined ? yield* verifyProof(proof, expected) : rejectionOf(error);
  }
  function* accepts({ proof, public_inputs }: StoredProof): Steps<boolean> {
    return (yield* verifyProof(proof, public_inputs.map(String))).valid;
  }
  if (signals.length !== verifying_key.nPublic) {
    throw new Error(`${name} describes ${signals.length} signals, its key has ${verifying_key.nPublic}`);
  }
  return {
    ...own,
    vk_hash: vkHash,
    narrowing: ORIGINAL_KEYS.has(vkHash) ? undefined : { salt: vkHash, accepts },
    *contradiction(given) {
      return own.contradiction === undefined ? undefined : yield* own.contradiction(given);
    },
    *statement({ task_id, input: given, blinding }) {
      const context = BigInt(taskContext(name, vkHash, task_id));
      return yield* own.statement({ input: given, blinding: BigInt(blinding), context });
    },
    witness: ({ input: given, ...secrets }) => own.witness({ input: input.parse(given), ...secrets }),
    verifyInSteps,
    verify: (...given) => runToCompletion(verifyInSteps(...given)),
  };
}

/** The last public signal of most circuits. */
export const contextSignal: Signal = {
  name: "context",
  meaning:
    "248 bits of a hash of the circuit, the verifying key and the task ID. It binds the proof to this task.",
};

export function decimals(signals: readonly bigint[]): readonly string[] {
  return signals.map(String);
}

// The proof system for Noir programs, which Aztec's bb proves with UltraHonk on BN254. All circuits share the
// public Ignition ceremony, so there is no per-circuit setup. We derive the statement from the ABI, and
// verify proofs with bb's own WebAssembly build.

import * as z from "zod";
import { byteCount } from "../../../util/bytes.ts";
import { FIELD_ORDER, parseDecimal } from "../../encoding/field.ts";
import { SIGNALS_MAX } from "../../inputs/bounds.ts";
import { Malformed } from "../../verification/malformed.ts";
import { inOneStep } from "../../verification/steps.ts";
import { circuitInput, signalDifference } from "../circom/statement.ts";
import { commonFields } from "../fields.ts";
import type { ProofSystem } from "../system.ts";
import { signalsOf } from "./abi.ts";
import { abi } from "./abi-schema.ts";
import { checkAccumulator } from "./accumulator.ts";
import { hasBb, verifyWithBb } from "./bb-wasm.ts";
import {
  BB_FORMAT,
  bytesOf,
  logSizeOf,
  PROOF_FORMAT,
  TARGET_NAMES,
  TARGETS,
  WORD_BYTES,
  WORDS,
} from "./format.ts";
import { checkKey } from "./key-check.ts";
import { publicInputs } from "./values.ts";

const KEY_LENGTH_MAX = 16_384;
const CAPABILITY = `noir-bb${BB_FORMAT}`;

const UNBOUND =
  "No parameter is public, so a prover could prove a different input. Make a parameter public, " +
  "or pin the return value with `expect` in each task.";
const NO_ZK = "The target is not zero-knowledge: a proof can reveal private inputs.";
const OFF =
  'this router has no verifier for Noir: add the line `import "troika/worker/noir";` to src/worker.ts ' +
  '(in a clone, `import "./noir.ts";`) and deploy again';

/**
 * A field that we derive from the key or ABI for pools and the dashboard. It is stored separately, because
 * circuit listings omit keys.
 */
const derived = z.unknown().optional().describe("Derived by Troika. Any value that you send is ignored.");

const definition = z
  .strictObject({
    system: z.literal("noir"),
    bb: z.literal(BB_FORMAT, { error: `must be "${BB_FORMAT}". ${PROOF_FORMAT}` }),
    target: z.enum(TARGET_NAMES).default("evm").describe("The `--verifier_target` of bb."),
    verifying_key: z
      .string()
      .max(KEY_LENGTH_MAX)
      .regex(WORDS, { error: 'must be "0x" followed by bb\'s vk file in hexadecimal' })
      .toLowerCase(),
    abi: abi.describe("The `abi` field of the compiled program."),
    signals: derived,
    rows: derived,
    ...commonFields,
    setup: commonFields.setup.unwrap().default("Aztec's Ignition ceremony"),
  })
  .transform((given) => ({
    ...given,
    signals: signalsOf(given.abi),
    rows: 2 ** logSizeOf(given.verifying_key),
  }));
type Definition = z.output<typeof definition>;

const signalCount = ({ signals }: Definition): number => signals.reduce((sum, { count }) => sum + count, 0);

const proofObject = z.strictObject({ proof: z.string() });

function proofBytes({ target, verifying_key }: Definition, given: unknown): Uint8Array {
  const proof = proofObject.safeParse(given).data?.proof;
  if (proof === undefined || !proof.startsWith("0x"))
    throw new Malformed('the proof must be {"proof":"0x…"}, containing bb\'s proof file in hexadecimal');
  const bytes = TARGETS[target].proofWords(logSizeOf(verifying_key)) * WORD_BYTES;
  if (proof.length !== 2 + 2 * bytes)
    throw new Malformed(
      `the proof is ${byteCount((proof.length - 2) / 2)}, but this circuit's proofs for the target ${target} are ${bytes} bytes. ${PROOF_FORMAT}`,
    );
  if (!WORDS.test(proof))
    throw new Malformed("the proof contains characters that are not hexadecimal digits");
  const parsed = bytesOf(proof);
  checkAccumulator(parsed);
  return parsed;
}

function signalValue(signal: unknown, i: number): bigint {
  const value = parseDecimal(signal, FIELD_ORDER);
  if (value !== undefined) return value;
  throw new Malformed(`public input ${i} must be a decimal below the field order, without leading zeros`);
}

export const noir: ProofSystem<typeof definition> = {
  definition,
  input: circuitInput,
  output: z.object({
    proof: z.union([proofObject, z.string().transform((proof) => ({ proof }))]),
    public_inputs: z.array(z.string()),
  }),
  capabilities: [CAPABILITY],
  unavailable: () => (hasBb() ? undefined : OFF),
  check: (given) =>
    inOneStep(() => {
      const count = signalCount(given);
      if (!(count <= SIGNALS_MAX))
        throw new Malformed(`the ABI has ${count} public inputs, but the limit is ${SIGNALS_MAX}`);
      checkKey(given.verifying_key, given.target, count);
      const binds = given.signals.filter(({ from, count }) => from && count > 0).map(({ name }) => name);
      const warnings = [
        ...(binds.length > 0 ? [] : [UNBOUND]),
        ...(TARGETS[given.target].zero_knowledge ? [] : [NO_ZK]),
      ];
      return { binds, warnings };
    }),
  identity: ({ system, bb, target, verifying_key, abi }) => ({
    key: { system, bb, target, verifying_key },
    signals: abi,
  }),
  signalCount,
  capability: () => CAPABILITY,
  statement: ({ abi }, { input, expect }) => ({ public_inputs: publicInputs(abi, input, expect) }),
  verifier: (given) =>
    function* (statement, { proof: submitted, public_inputs = [] }) {
      const count = signalCount(given);
      // Check the statement's length too. When a proof is verified without a task, the statement comes from
      // the caller.
      if (statement.public_inputs.length !== count)
        throw new Malformed(`the public inputs must be a list of length ${count}`);
      const error = signalDifference(given.signals, statement.public_inputs, public_inputs);
      if (error !== undefined) throw error;
      const signals = public_inputs as readonly string[];
      const values = signals.map(signalValue);
      const proof = proofBytes(given, submitted);
      yield;
      const { target, verifying_key } = given;
      if (!(yield* verifyWithBb({ target, key: bytesOf(verifying_key), proof, public_inputs: values })))
        throw new Malformed(`bb rejected the proof for this key and these public inputs. ${PROOF_FORMAT}`);
      return { public_inputs: signals };
    },
};

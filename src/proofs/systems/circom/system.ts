// The proof system of a protocol whose circuits have a verifying key and named public signals.

import { z } from "zod";
import { Malformed } from "../../malformed.ts";
import type { ProofSystem } from "../system.ts";
import { checkSignals, type KeyedDefinition, keyedDefinition } from "./definition.ts";
import { curveOf, keyVerifier, type Protocol, verifyingPart } from "./protocol.ts";
import { circuitInput, circuitSignals, signalDifference } from "./statement.ts";

const UNBOUND =
  "No public signal comes from the input: a prover may prove another input. Use a circuit with a public input, " +
  "or pin the signals that depend on the input with `expect` in each task.";
const NO_SETUP = "`setup` does not say who made the keys: their maker may be able to forge proofs.";
/** Workers proved this before they announced capabilities. */
const IMPLIED = "groth16-bn128";

const texts = z.array(z.string()).optional();
const output = z
  .object({
    proof: z.record(z.string(), z.unknown()),
    public_inputs: texts,
    publicSignals: texts,
    public: texts,
  })
  .transform(({ proof, ...lists }, context) => {
    const public_inputs = lists.public_inputs ?? lists.publicSignals ?? lists.public;
    if (public_inputs !== undefined) return { proof, public_inputs };
    context.addIssue("has no public_inputs");
    return z.NEVER;
  });

type Schema<Name extends string> = z.ZodObject<
  { system: z.ZodLiteral<Name> } & typeof keyedDefinition.shape,
  z.core.$strict
>;

export function circuitSystem<Name extends string>(
  protocol: Protocol<Name>,
): ProofSystem<Schema<Name>, KeyedDefinition> {
  const capabilitiesOn = (curve: string): string[] =>
    [`${protocol.name}-${curve}`].filter((name) => name !== IMPLIED);
  return {
    definition: z.strictObject({ system: z.literal(protocol.name), ...keyedDefinition.shape }),
    input: circuitInput,
    output,
    capabilities: protocol.curves.flatMap(capabilitiesOn),
    *check({ verifying_key, signals, setup }) {
      yield* protocol.checkKey(curveOf(protocol, verifying_key), verifying_key);
      checkSignals(signals, verifying_key.nPublic);
      const binds = signals.filter(({ from }) => from === "input").map(({ name }) => name);
      return {
        binds,
        warnings: [...(binds.length > 0 ? [] : [UNBOUND]), ...(setup === "unknown" ? [NO_SETUP] : [])],
      };
    },
    identity: ({ verifying_key, signals }) => ({ key: verifyingPart(protocol, verifying_key), signals }),
    capability: ({ verifying_key }) => capabilitiesOn(curveOf(protocol, verifying_key).name)[0],
    statement: (definition, task) => ({ public_inputs: circuitSignals(definition, task) }),
    verifier({ verifying_key, signals }) {
      const verify = keyVerifier(protocol, verifying_key);
      return function* (statement, { proof, public_inputs = [] }) {
        const reason = signalDifference(signals, statement.public_inputs, public_inputs);
        if (reason !== undefined) throw new Malformed(reason);
        const verdict = yield* verify(proof, public_inputs);
        if (!verdict.valid) throw new Malformed(verdict.reason);
        return { public_inputs: public_inputs as readonly string[] };
      };
    },
  };
}

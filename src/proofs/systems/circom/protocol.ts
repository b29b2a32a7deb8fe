// The cryptography of a system whose circuits have a verifying key of their own. It needs no schemas, so browsers load it too.

import type { Verdict } from "../../circuit.ts";
import type { Curve } from "../../curves/curve.ts";
import { curveNamed, fastest } from "../../curves/index.ts";
import { parseElement } from "../../curves/points.ts";
import { judged, Malformed } from "../../malformed.ts";
import { type Steps, shared } from "../../steps.ts";

/** A key or a proof in the format of snarkjs, before it is checked. */
export type Fields = Readonly<Record<string, unknown>>;

/** Whether the pairing equation holds. The first step only reads: the router takes it before the proof has its turn. */
export type Equation = (proof: Fields, signals: readonly bigint[]) => Steps<boolean>;

/** The functions of a protocol throw `Malformed`. */
export interface Protocol<Name extends string = string> {
  readonly name: Name;
  /** The supported curves, by their names in snarkjs. */
  readonly curves: readonly string[];
  /** The fields of a key that verification uses, besides protocol, curve and nPublic. */
  readonly keyFields: readonly string[];
  /** The fields of a proof under this key, besides protocol and curve. */
  proofFields(key: Fields): readonly string[];
  /** Refuses a key that is malformed, or with which anyone can forge proofs. */
  checkKey(curve: Curve, key: Fields): Steps<void>;
  prepare(curve: Curve, key: Fields): Steps<Equation>;
  /** The arguments of a contract's `verifyProof`, for a valid proof on BN254. */
  calldata(proof: Fields, signals: readonly unknown[]): string;
  readonly dialect?: Dialect;
}

/**
 * Translates what gnark writes into the form that is stored and verified, and leaves that form as it is. A text is "0x" and the
 * bytes of a binary file. Its functions throw `Malformed`.
 */
export interface Dialect {
  key(key: Fields | string): Fields;
  /** Whether a key that `key` has translated uses commitments. */
  hasCommitments(key: Fields): boolean;
  proof(proof: unknown, key: Fields): Steps<unknown>;
  signals(signals: unknown, proof: Fields): unknown;
}

export const NO_FIRST_PHASE =
  "phase 1 of the trusted setup has no contribution, so anyone can forge proofs. " +
  "Run `snarkjs powersoftau contribute` and regenerate the keys";

export function curveOf(protocol: Protocol, key: Fields): Curve {
  if (key.protocol !== protocol.name) {
    throw new Malformed(
      `the verifying key's protocol is ${JSON.stringify(key.protocol)}, but system is "${protocol.name}"`,
    );
  }
  const curve = curveNamed(key.curve);
  if (curve !== undefined && protocol.curves.includes(curve.name)) return fastest(curve);
  throw new Malformed(
    `the verifying key's curve is ${JSON.stringify(key.curve)}, but must be "${protocol.curves.join('" or "')}"`,
  );
}

/** What the `vk_hash` of a registered circuit covers. An empty field says nothing, so it does not count. */
export function verifyingPart(protocol: Protocol, key: Fields): Fields {
  return Object.fromEntries(
    ["protocol", "curve", "nPublic", ...protocol.keyFields]
      .filter((name) => !isEmpty(key[name]))
      .map((name) => [name, key[name]]),
  );
}

export type KeyVerifier = (proof: unknown, signals: unknown) => Steps<Verdict>;

/**
 * Takes anything as proof and signals. The key is prepared at the first use, and a malformed key throws then: keys are
 * checked before they come here. `implementation` replaces that of the key's curve.
 */
export function keyVerifier(protocol: Protocol, key: object, implementation?: Curve): KeyVerifier {
  const fields = key as Fields;
  const prepared = shared(function* () {
    const curve = implementation ?? curveOf(protocol, fields);
    const equationHolds = yield* protocol.prepare(curve, fields);
    yield;
    return function* (proof: unknown, signals: unknown): Steps<object> {
      const given = proofFields(protocol, fields, curve, proof);
      if (yield* equationHolds(given, parseSignals(curve, signals, fields.nPublic))) return {};
      throw new Malformed("the pairing equation does not hold");
    };
  });
  let verify: ((proof: unknown, signals: unknown) => Steps<object>) | undefined;
  return function* (proof, signals) {
    if (verify === undefined) yield;
    verify ??= yield* prepared();
    return yield* judged(verify(proof, signals));
  };
}

export function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

export function isEmpty(value: unknown): boolean {
  return value === undefined || value === null || (Array.isArray(value) && value.length === 0);
}

/** An object with no other fields than these. */
export function only(
  value: unknown,
  name: string,
  required: readonly string[],
  optional: readonly string[] = [],
): Fields {
  const listed = (names: readonly string[]): string =>
    [names.slice(0, -1).join(", "), names.at(-1)].filter(Boolean).join(" and ");
  if (!isObject(value)) throw new Malformed(`${name} must be an object with ${listed(required)}`);
  const allowed = [...required, ...optional];
  if (Object.keys(value).some((field) => !allowed.includes(field))) {
    throw new Malformed(`${name} has fields other than ${listed(allowed)}`);
  }
  return value;
}

function proofFields(protocol: Protocol, key: Fields, curve: Curve, value: unknown): Fields {
  const proof = only(value, "the proof", protocol.proofFields(key), ["protocol", "curve"]);
  if (proof.protocol !== undefined && proof.protocol !== protocol.name) {
    throw new Malformed(`protocol is not ${protocol.name}`);
  }
  if (proof.curve !== undefined && curveNamed(proof.curve)?.name !== curve.name) {
    throw new Malformed(`curve is not ${curve.name}`);
  }
  return proof;
}

/** snarkjs takes a list that is too short if the signals that are missing are 0. */
function parseSignals({ Fr }: Curve, signals: unknown, count: unknown): readonly bigint[] {
  if (!Array.isArray(signals) || signals.length !== count) {
    throw new Malformed(`the public signals must be a list of length ${count}`);
  }
  return signals.map((signal, i) => parseElement(Fr, signal, `public signal ${i}`));
}

// What the proof systems of zkVMs share. Their verifying keys are constants of this build, and a definition names a program.

import * as z from "zod";
import type { CanonicalInput } from "../../circuit.ts";
import { difference } from "../../expected.ts";
import { Malformed } from "../../malformed.ts";
import { inOneStep, type Steps } from "../../steps.ts";
import { INPUT_BYTES_MAX, inputFile, inputObject } from "../fields.ts";
import {
  type Accepted,
  type Findings,
  InvalidField,
  type ProofSystem,
  type RegisteredStatement,
  type TaskRequest,
} from "../system.ts";
import { conditionOf, expectedPublicValues, type PublicValuesCondition } from "./public-values.ts";
import { defaultVersions, type WrapVersion } from "./wrap.ts";

/** 32 bytes as "0x" and 64 digits, as programs and images are named. */
export const programId = z
  .string()
  .regex(/^0x[0-9a-fA-F]{64}$/, { error: 'must be "0x" followed by 64 hexadecimal digits' })
  .toLowerCase();

export const acceptedVersions = z
  .array(z.string().max(32))
  .min(1)
  .max(16)
  .optional()
  .describe(
    "Versions whose proofs are accepted. By default all except those with a caution in docs/proofs.md.",
  );

interface Program {
  readonly system: string;
  readonly versions?: readonly string[] | undefined;
}

interface Zkvm<Schema extends z.ZodType<Program>> {
  readonly title: string;
  readonly definition: Schema;
  readonly versions: readonly WrapVersion[];
  /** Reads the proof from the object that a command hands over. */
  readonly output: z.ZodType<Record<string, unknown>>;
  /** The fields that name the program, and the form of its proofs. */
  program(definition: z.output<Schema>): Readonly<Record<string, string>>;
  /** Throws `Malformed` if the definition's fields cannot name a program. */
  check?(definition: z.output<Schema>): void;
  /** Throws `Malformed` for what is not a valid proof of the program and the condition. */
  verify(
    definition: z.output<Schema>,
    condition: PublicValuesCondition | undefined,
    proof: unknown,
  ): Steps<Accepted>;
}

export function programSystem<Schema extends z.ZodType<Program>>(zkvm: Zkvm<Schema>): ProofSystem<Schema> {
  return {
    definition: zkvm.definition,
    input: inputObject,
    output: zkvm.output.transform((proof) => ({ proof, public_inputs: [] })),
    capabilities: [],
    check: (definition) =>
      inOneStep(() => {
        zkvm.check?.(definition);
        return checkVersions(zkvm.title, zkvm.versions, definition.versions);
      }),
    advisories({ versions }) {
      const accepted = Array.isArray(versions) ? versions : defaultVersions(zkvm.versions);
      return [
        ...new Set(
          zkvm.versions.flatMap(({ version, advisory }) => (accepted.includes(version) && advisory) || []),
        ),
      ];
    },
    identity: (definition) => ({
      key: {
        system: definition.system,
        ...zkvm.program(definition),
        versions: definition.versions?.toSorted(),
      },
    }),
    signalCount: () => 0,
    capability: () => undefined,
    // URLs move and expire. The hash of a file says what the input is.
    content: (input) => (namesFile(input) ? { ...input, url: "" } : input),
    statement: (_, task) => programStatement(task),
    verifier: (definition) =>
      function* (statement, { proof, public_inputs }) {
        const accepted = yield* zkvm.verify(definition, statement.public_values, proof);
        const error =
          public_inputs === undefined ? undefined : difference(public_inputs, accepted.public_inputs);
        if (error !== undefined) throw error;
        return accepted;
      },
  };
}

/** A program takes any input. An object with these two fields stands for the file that it names. */
function namesFile(input: unknown): input is CanonicalInput {
  return typeof input === "object" && input !== null && "url" in input && "sha256" in input;
}

function programStatement({ input, expect }: TaskRequest): RegisteredStatement {
  if (namesFile(input) && !inputFile.safeParse(input).success) {
    throw new InvalidField(
      "input",
      `refers to a file, so it must have exactly these fields: url (https), sha256 (64 lowercase hexadecimal digits) and bytes (at most ${INPUT_BYTES_MAX})`,
    );
  }
  if (expect === undefined) return { public_inputs: [] };
  const { data, error } = expectedPublicValues.safeParse(expect);
  if (data === undefined) {
    const [issue] = error.issues;
    throw new InvalidField(["expect", ...(issue?.path ?? [])].join("."), issue?.message ?? "is not valid");
  }
  return { public_inputs: [], public_values: conditionOf(data) };
}

function checkVersions(
  system: string,
  known: readonly WrapVersion[],
  chosen: readonly string[] | undefined,
): Findings {
  const warnings = [
    "A prover could run the program on a different input. Have the program start its public values with a hash of its input, " +
      "and pin that with `expect.prefix` in each task.",
  ];
  for (const version of new Set(chosen)) {
    const found = known.find((entry) => entry.version === version);
    if (found === undefined) {
      const list = known.map((entry) => entry.version).join(", ");
      throw new Malformed(`${system} ${version} is not a supported proof version: choose from ${list}`);
    }
    if (found.caution !== undefined) warnings.push(`${system} ${version}: ${found.caution}.`);
  }
  return { binds: [], warnings };
}

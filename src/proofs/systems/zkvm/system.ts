// Code shared by the zkVM proof systems. Their verifying keys are built in, so a definition only has to
// identify a program.

import * as z from "zod";
import type { CanonicalInput } from "../../inputs/canonical.ts";
import { InvalidField } from "../../inputs/invalid-field.ts";
import { refuseMisplacedExpect } from "../../inputs/misplaced-expect.ts";
import { difference } from "../../verification/expected.ts";
import { Malformed } from "../../verification/malformed.ts";
import type { Narrowing } from "../../verification/narrowing.ts";
import { inOneStep, type Steps } from "../../verification/steps.ts";
import { INPUT_BYTES_MAX, inputFile, inputObject } from "../fields.ts";
import type {
  Accepted,
  Findings,
  ProofSystem,
  PublicValuesCondition,
  RegisteredStatement,
  TaskRequest,
} from "../system.ts";
import { conditionOf, expectedPublicValues } from "./public-values.ts";
import type { WrapVersion } from "./wrap.ts";

/** A 32-byte program or image ID, written as "0x" followed by 64 hex digits. */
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
    "Versions whose proofs are accepted. Omit it, so that the circuit follows the defaults in docs/proofs.md.",
  );

interface Program {
  readonly system: string;
  readonly versions?: readonly string[] | undefined;
}

interface Zkvm<Schema extends z.ZodType<Program>> {
  readonly title: string;
  readonly definition: Schema;
  readonly versions: readonly WrapVersion[];
  /** Set if a version has been removed from the defaults, which affects the circuits without `versions`. */
  readonly narrowed_defaults?: Narrowing;
  /**
   * An unsound version that the manual once told users to list for safety. A list of only this version selects
   * the defaults, and gets this warning. The stored definition and its hash stay as they are.
   */
  readonly former_advice?: { readonly version: string; readonly warning: string };
  /** Extracts the proof from a prover command's output. */
  readonly output: z.ZodType<Record<string, unknown>>;
  /** Returns the fields that identify the program and its proof format. */
  program(definition: z.output<Schema>): Readonly<Record<string, string>>;
  /** Throws `Malformed` if the definition's program ID is invalid. */
  check?(definition: z.output<Schema>): void;
  /** Throws `Malformed` unless the proof is valid for the program and meets the condition. */
  verify(
    definition: z.output<Schema>,
    condition: PublicValuesCondition | undefined,
    proof: unknown,
  ): Steps<Accepted>;
}

export function programSystem<Schema extends z.ZodType<Program>>(zkvm: Zkvm<Schema>): ProofSystem<Schema> {
  const { narrowed_defaults, former_advice } = zkvm;
  const followsAdvice = (listed: Program["versions"]): boolean =>
    listed?.every((version) => version === former_advice?.version) === true;
  const warningsOf = (listed: readonly string[]): readonly string[] => {
    if (former_advice !== undefined && followsAdvice(listed)) return [former_advice.warning];
    const accepted = zkvm.versions.filter(({ version }) => listed.includes(version));
    return [...new Set(accepted.flatMap(({ advisory }) => advisory?.warning ?? []))];
  };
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
    advisories: ({ versions }) => (Array.isArray(versions) ? warningsOf(versions) : []),
    narrowing({ versions }) {
      if (versions === undefined) return narrowed_defaults;
      // These circuits' tasks have never had a salt. With one, a resend would miss a task that is still open.
      return narrowed_defaults && followsAdvice(versions)
        ? { accepts: narrowed_defaults.accepts }
        : undefined;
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
    // Ignore the URL when detecting duplicates. URLs change and expire, and the hash already identifies the
    // file.
    content: (input) => (isFileReference(input) ? { ...input, url: "" } : input),
    statement: (_, task) => programStatement(task),
    verifier: (definition) =>
      function* (statement, { proof, public_inputs }) {
        const program = followsAdvice(definition.versions)
          ? { ...definition, versions: undefined }
          : definition;
        const accepted = yield* zkvm.verify(program, statement.public_values, proof);
        const error =
          public_inputs === undefined ? undefined : difference(public_inputs, accepted.public_inputs);
        if (error !== undefined) throw error;
        return accepted;
      },
  };
}

/**
 * Whether an input is a file reference. Programs accept any input, but an object with `url` and `sha256` is
 * treated as a reference.
 */
function isFileReference(input: unknown): input is CanonicalInput {
  return typeof input === "object" && input !== null && "url" in input && "sha256" in input;
}

function programStatement({ input, expect }: TaskRequest): RegisteredStatement {
  if (isFileReference(input) && !inputFile.safeParse(input).success) {
    throw new InvalidField(
      "input",
      `refers to a file, so it must have exactly these fields: url (https), sha256 (64 lowercase hexadecimal digits) and bytes (at most ${INPUT_BYTES_MAX})`,
    );
  }
  refuseMisplacedExpect(input);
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

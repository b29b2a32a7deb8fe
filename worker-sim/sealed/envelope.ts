/**
 * Decrypts and validates a sealed task's envelope.
 *
 * Anyone with access to a backup could resubmit a copy of an envelope, so each envelope specifies exactly
 * which task it is valid for. We check the task only against envelope fields that were also public in the
 * original task. Checking against a secret field would let an attacker confirm a guess.
 */
import { isDeepStrictEqual } from "node:util";
import * as z from "zod";
import { parseExactJson } from "../../src/api/json-file.ts";
import { recipient, type Sealed, storedForm } from "../../src/api/sealed.ts";
import { decryptText, type Identities, isRecipient } from "../../src/client/age.ts";
import { fileExtension, inputObject, shallowJson } from "../../src/proofs/systems/fields.ts";
import { losesDigits, withExactNumbers, writeExactJson } from "../../src/util/exact-numbers.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import { sealedError } from "./failures.ts";

/**
 * The envelope's decrypted contents. The schema is strict, because an unknown field may be a restriction that
 * this version can't enforce.
 */
const plainText = z.strictObject({
  circuit: z.string(),
  input: inputObject.nullish(),
  public: inputObject.nullish(),
  expect: shallowJson.nullish(),
  files: z
    .record(
      z.string(),
      z.strictObject({
        sha256: z.string().toLowerCase(),
        key: z
          .string()
          .trim()
          .regex(/^AGE-SECRET-KEY-(PQ-)?1/),
        extension: fileExtension.nullish(),
      }),
    )
    .nullish(),
  result_to: recipient.nullish(),
});
type PlainText = z.output<typeof plainText>;

export interface Opened {
  /** The job, with its complete input and the decryption keys for its files. */
  readonly job: ProofJob;
  readonly result_to: string | undefined;
}

/** Returns the secret key for a recipient that the cluster has named, which may be in its short form. */
export function identityFor(stored: string, identities: Identities): string | undefined {
  return identities.entries().find(([key]) => storedForm(key) === stored)?.[1];
}

async function read({ recipient, envelope }: Sealed, identities: Identities): Promise<PlainText> {
  const identity = identityFor(recipient, identities);
  if (identity === undefined) throw sealedError("identity-missing");
  const bytes = await decryptText(envelope, identity).catch((cause: unknown) => {
    throw sealedError("envelope-unreadable", cause);
  });
  try {
    const plain = plainText.parse(parseExactJson(bytes));
    if (plain.result_to && !(await isRecipient(plain.result_to)))
      throw new Error("result_to isn't a valid recipient");
    return plain;
  } catch (cause) {
    throw sealedError("envelope-invalid", cause instanceof z.ZodError ? z.prettifyError(cause) : cause);
  }
}

/**
 * Normalizes `expect` to match how the router reads it, by using plain JavaScript numbers and dropping null
 * conditions.
 */
function normalizeExpect(expect: unknown): unknown {
  const plain: unknown = JSON.parse(writeExactJson(expect ?? {}));
  if (typeof plain !== "object" || Array.isArray(plain)) return plain;
  return Object.fromEntries(Object.entries(plain ?? {}).filter(([, value]) => value !== null));
}

function hashes(files: Readonly<Record<string, object>> | null | undefined): object {
  return Object.fromEntries(
    Object.entries(files ?? {}).map(([name, file]) => [name, "sha256" in file ? file.sha256 : null]),
  );
}

/**
 * Decrypts the envelope, and checks that it was sealed for this task. Throws `ProverError` if either step
 * fails.
 */
export async function openEnvelope(job: ProofJob, sealed: Sealed, identities: Identities): Promise<Opened> {
  const plain = await read(sealed, identities);
  const clear: unknown = job.input_json === undefined ? job.input : parseExactJson(job.input_json);
  const stated = [plain.circuit, plain.public ?? {}, normalizeExpect(plain.expect), hashes(plain.files)];
  const given = [job.circuit, clear, normalizeExpect(job.expect), hashes(job.files)];
  if (job.context !== undefined || !isDeepStrictEqual(given, stated)) throw sealedError("envelope-mismatch");
  const text = writeExactJson(plain.input ?? {});
  const input: unknown = JSON.parse(text);
  const isRounded = withExactNumbers({ value: input, text }, losesDigits) !== input;
  // A file's extension determines how a prover parses it, so we trust only the extension in the envelope.
  const files = Object.entries(job.files ?? {}).map(([name, given]) => {
    const { extension: _, ...file } = { extension: undefined, ...given };
    const { key, extension } = plain.files?.[name] ?? {};
    return [name, { ...file, key, ...(extension && { extension }) }];
  });
  return {
    job: {
      ...job,
      input,
      input_json: isRounded ? text : undefined,
      files: job.files && Object.fromEntries(files),
    },
    result_to: plain.result_to ?? undefined,
  };
}

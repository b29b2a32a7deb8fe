/** `troika/client/sealed`: tasks whose inputs only the team's provers can read. It is an entry of its own, because it brings a library. */
import { parseExactJson } from "../api/json-file.ts";
import { type OptionWith, optionsWith } from "../api/task-options.ts";
import type { BatchItem } from "../api/tasks.ts";
import { ExactNumber } from "../proofs/exact-numbers.ts";
import { checkClearSignals, type PublicSignals } from "../proofs/systems/clear-signals.ts";
import { InvalidField } from "../proofs/systems/system.ts";
import { encryptText, type Identities, isRecipient, parseIdentities as parseKeyFile } from "./age.ts";
import { clearChecks } from "./clear-checks.ts";
import { encodeBody, notSent } from "./encode.ts";
import type { SealedUpload } from "./sealed-files.ts";

export { type Identities, newIdentity } from "./age.ts";
export { downloadResult, readResult, type SealedFile, type SealedUpload, sealFile } from "./sealed-files.ts";

export interface Sealing {
  /** The key of the pools, from your own configuration. */
  readonly recipient: string;
  /** The names of the circuit's public inputs. They are sent in the clear, so never take them from the cluster. Noir's `return` is one of them. */
  readonly public?: readonly string[] | undefined;
  /** Who can open the result of an external circuit. Such a task fails without it. */
  readonly result_to?: string | undefined;
}

type ClearOptions = { readonly [Name in OptionWith<"clear">]?: Exclude<BatchItem[Name], undefined> };

export interface SealedRequest extends ClearOptions {
  /** All inputs, public and private. */
  readonly input?: object;
  readonly files?: Readonly<Record<string, SealedUpload>>;
}

export interface SealedBody extends Omit<SealedRequest, "files"> {
  readonly input: object;
  readonly files?: Readonly<Record<string, { readonly file_id: string }>>;
  readonly sealed: { readonly recipient: string; readonly envelope: string };
}

const CLEAR_OPTIONS = optionsWith("clear");

function mapFiles<To>(files: SealedRequest["files"], to: (file: SealedUpload) => To) {
  const named = Object.entries(files ?? {});
  return named.length === 0 ? undefined : Object.fromEntries(named.map(([name, file]) => [name, to(file)]));
}

/** Turns `p[0].x` into `p.x.`, because the items of a list are all public or all secret. */
const pathOf = (name: string): string => `${name}.`.replaceAll(/\[\d+\]|\.\d+(?=[.[])/g, "");

/** A structure of gnark can have public and secret fields. A key can also be a whole path, as in `p.x` and `a[0]`. */
function publicPart(value: unknown, paths: readonly string[], name?: string): unknown {
  const isNamed = (part: string) => paths.some((path) => pathOf(part).startsWith(path));
  if (typeof value !== "object" || value === null || value instanceof ExactNumber) return value;
  if (name !== undefined && isNamed(name)) return value;
  if (Array.isArray(value)) return value.map((item) => publicPart(item, paths, name));
  const fields = Object.entries(value).flatMap(([key, field]) => {
    const part = name === undefined ? key : `${name}.${key}`;
    const hasPublic = isNamed(part) || paths.some((path) => path.startsWith(pathOf(part)));
    return hasPublic ? [[key, publicPart(field, paths, part)]] : [];
  });
  return Object.fromEntries(fields);
}

function refuseSecrets(signals: PublicSignals, clear: object): void {
  try {
    checkClearSignals(signals, parseExactJson(encodeBody(clear)) as object);
  } catch (error) {
    throw error instanceof InvalidField ? notSent(`the task was not sent: ${error.message}`) : error;
  }
}

/**
 * The body for `client.tasks.submit`, or with `circuit` for an item of a batch. Each call gives another body, which is another task,
 * so keep the body if you may have to send it again.
 * @throws {ClientError} `invalid-request`
 */
export async function seal(circuit: string, request: SealedRequest, sealing: Sealing): Promise<SealedBody> {
  const { input: given, expect, files, ...options } = request;
  const { recipient, public: names = [], result_to } = sealing;
  const input = given ?? {};
  for (const [field, key] of Object.entries({ recipient, result_to: result_to ?? recipient }))
    if (!(await isRecipient(key)))
      throw notSent(`${field} must be a public key (age1…), as printed by \`troika key\``);
  if (typeof input !== "object" || Array.isArray(input)) throw notSent("input must be an object");
  const [other] =
    Object.entries(options).find(([name, value]) => !CLEAR_OPTIONS.includes(name) && value != null) ?? [];
  if (other !== undefined)
    throw notSent(`a sealed task can't include the field ${other}, because it would be sent unencrypted`);
  const [plain] = Object.entries(files ?? {}).find(([, file]) => typeof file?.key !== "function") ?? [];
  if (plain !== undefined)
    throw notSent(`the file ${plain} is not sealed; encrypt and upload it with sealFile()`);
  // A `return` pins the result of a Noir program, which is public. Only circuits without public inputs can have a secret of this name.
  const paths = (names.length > 0 ? [...names, "return"] : []).map(pathOf);
  const clear = publicPart(input, [...new Set(paths)]) as object;
  const text = encodeBody({
    circuit,
    input,
    public: clear,
    expect,
    files: mapFiles(files, ({ sha256, key, extension }) => ({ sha256, key: key(), extension })),
    result_to,
  });
  const named = mapFiles(files, ({ file_id }) => ({ file_id }));
  const sealed = { recipient, envelope: await encryptText(text, recipient) };
  const hides_return = "return" in input && !("return" in clear);
  if (hides_return || Object.keys(clear).length > 0)
    clearChecks.set(sealed, ({ signals, is_noir }) => {
      // A parameter of Noir is public as a whole.
      if (!is_noir) refuseSecrets(signals, clear);
      else if (hides_return)
        throw notSent(
          'pass public: ["return"], so that the cluster can check the return value of this Noir program',
        );
    });
  return {
    ...options,
    input: clear,
    ...(expect !== undefined && { expect }),
    ...(named && { files: named }),
    sealed,
  };
}

/**
 * Parses the contents of a key file from `troika key` or `age-keygen`.
 *
 * @param onSkipped Called for each unsupported key, with a phrase to print after the file's name.
 * @throws {SyntaxError} If the file is invalid. The message never quotes it.
 */
export function parseIdentities(
  content: string | Uint8Array,
  onSkipped?: (text: string) => void,
): Promise<Identities> {
  return parseKeyFile(content, onSkipped).catch((error: unknown) => {
    if (!(error instanceof SyntaxError)) throw error;
    const looksLikePath = typeof content === "string" && /^\S*[./]\S*$/.test(content);
    throw new SyntaxError(
      looksLikePath
        ? "parseIdentities needs the key file's contents, not its path"
        : `the key file ${error.message}`,
    );
  });
}

/**
 * Wraps the parts of age encryption that sealed tasks use: its own keys, ASCII armor and streams. The library
 * is loaded lazily.
 */
import { decodeText } from "../api/json-file.ts";
import { RECIPIENT } from "../util/recipients.ts";
import type { FileSource } from "./files.ts";

const library = () => import("age-encryption");

const CHUNK_BYTES = 2 ** 20;

export type Bytes = ReadableStream<Uint8Array>;

/** Maps each recipient (public key) to its secret key, in the order in which they appear in the key file. */
export type Identities = ReadonlyMap<string, string>;

/** Generates an X25519 key, which pools of every release can use. */
export async function newIdentity(): Promise<{ readonly identity: string; readonly recipient: string }> {
  const { generateX25519Identity, identityToRecipient } = await library();
  const identity = await generateX25519Identity();
  return { identity, recipient: await identityToRecipient(identity) };
}

/** The kinds of age identity that can't decrypt a sealed task. */
const OTHER_KINDS = [
  [/^AGE-PLUGIN-/, "a plugin identity"],
  [/^-----BEGIN [A-Z ]*PRIVATE KEY-----/, "an SSH key"],
] as const;
const OWN_KEYS_ONLY = "Troika supports only age's own keys. Create one with `troika key` or `age-keygen`";

/**
 * Parses a key file created by `troika key` or `age-keygen`, or several such files concatenated.
 *
 * Messages never quote the contents, and are worded to follow the file's name, as in "has no secret key".
 *
 * @param onSkipped Called with a message for each key of an unsupported type.
 * @throws {SyntaxError} If a line is invalid or there is no supported key.
 */
export async function parseIdentities(
  content: string | Uint8Array,
  onSkipped?: (text: string) => void,
): Promise<Identities> {
  const { identityToRecipient } = await library();
  const text = typeof content === "string" ? content : decodeText(content);
  const identities = new Map<string, string>();
  const skipped: string[] = [];
  let inSshKey = false;
  for (const [index, spaced] of text.split(/\r\n?|\n/).entries()) {
    const line = spaced.trim();
    const [, kind] = OTHER_KINDS.find(([pattern]) => pattern.test(line)) ?? [];
    if (kind !== undefined) skipped.push(`has ${kind} on line ${index + 1}, but ${OWN_KEYS_ONLY}`);
    const isIgnored = inSshKey || kind !== undefined || line === "" || line.startsWith("#");
    if (line.startsWith("-----")) inSshKey = kind !== undefined;
    if (isIgnored) continue;
    const recipient = await identityToRecipient(line).catch(() => undefined);
    if (recipient === undefined)
      throw new SyntaxError(`has no secret key (AGE-SECRET-KEY-1…) on line ${index + 1}`);
    identities.set(recipient, line);
  }
  if (identities.size === 0) throw new SyntaxError(skipped[0] ?? "has no secret key");
  for (const text of skipped) onSkipped?.(text);
  return identities;
}

/**
 * Caches the last recipient that passed validation. Validating costs as much as sealing a task, and most
 * programs use only one recipient.
 */
let lastRecipient: string | undefined;

/**
 * Whether `text` is an age recipient with a valid checksum. We discard the library's errors, because they
 * would reveal a secret key passed by mistake.
 */
export async function isRecipient(text: string): Promise<boolean> {
  if (!RECIPIENT.test(text)) return false;
  if (text === lastRecipient) return true;
  const isValid = await encryptText("", text).then(
    () => true,
    () => false,
  );
  if (isValid) lastRecipient = text;
  return isValid;
}

async function encrypterFor(recipient: string) {
  const encrypter = new (await library()).Encrypter();
  encrypter.addRecipient(recipient);
  return encrypter;
}

async function decrypterFor(identities: Iterable<string>) {
  const decrypter = new (await library()).Decrypter();
  for (const identity of identities) decrypter.addIdentity(identity);
  return decrypter;
}

export async function encryptText(text: string, recipient: string): Promise<string> {
  return (await library()).armor.encode(await (await encrypterFor(recipient)).encrypt(text));
}

export async function decryptText(armored: string, identity: string): Promise<Uint8Array> {
  return (await decrypterFor([identity])).decrypt((await library()).armor.decode(armored));
}

export async function encryptStream(plain: Bytes, recipient: string): Promise<Bytes> {
  return (await encrypterFor(recipient)).encrypt(plain);
}

/**
 * Decrypts a stream. Tampering or truncation is only detected on reaching the affected position, so don't use
 * the output until the stream has finished.
 */
export async function decryptStream(sealed: Bytes, identities: Iterable<string>): Promise<Bytes> {
  return (await decrypterFor(identities)).decrypt(sealed);
}

export function streamOf(source: FileSource, onRead?: (done: number) => void): Bytes {
  let done = 0;
  return new ReadableStream({
    async pull(controller) {
      onRead?.(done);
      if (done >= source.size) return controller.close();
      const end = Math.min(done + CHUNK_BYTES, source.size);
      controller.enqueue(new Uint8Array(await source.slice(done, end).arrayBuffer()));
      done = end;
    },
  });
}

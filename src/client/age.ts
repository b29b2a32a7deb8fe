/** The age format, as sealed tasks use it: X25519 keys, armored texts and streams. Its library is loaded when it is first needed. */
import { decodeText } from "../api/json-file.ts";
import type { FileSource } from "./files.ts";

const library = () => import("age-encryption");

const CHUNK_BYTES = 2 ** 20;

export type Bytes = ReadableStream<Uint8Array>;

/** Secret keys by their recipients, in the order of their file. */
export type Identities = ReadonlyMap<string, string>;

export async function newIdentity(): Promise<{ readonly identity: string; readonly recipient: string }> {
  const { generateX25519Identity, identityToRecipient } = await library();
  const identity = await generateX25519Identity();
  return { identity, recipient: await identityToRecipient(identity) };
}

/** Identities of age that cannot open a sealed task, which is always encrypted to an X25519 key. */
const OTHER_KINDS = [
  [/^AGE-SECRET-KEY-PQ-1/, "a post-quantum key"],
  [/^AGE-PLUGIN-/, "a plugin identity"],
  [/^-----BEGIN [A-Z ]*PRIVATE KEY-----/, "an SSH key"],
] as const;
const X25519_ONLY =
  "Troika supports only X25519 keys. Create one with `troika key`, or with `age-keygen` without -pq";

/**
 * Reads the content of a file of `troika key` or `age-keygen`, or of several that were joined.
 * @param onSkipped is told of each key of another kind, with a text that continues the name of the file
 * @throws {SyntaxError} whose message continues the name of the file, and quotes nothing of it
 */
export async function parseIdentities(
  content: string | Uint8Array,
  onSkipped?: (text: string) => void,
): Promise<Identities> {
  const { identityToRecipient } = await library();
  const text = typeof content === "string" ? content : decodeText(content);
  const identities = new Map<string, string>();
  const skipped: string[] = [];
  let in_ssh_key = false;
  for (const [index, spaced] of text.split(/\r\n?|\n/).entries()) {
    const line = spaced.trim();
    const [, kind] = OTHER_KINDS.find(([pattern]) => pattern.test(line)) ?? [];
    if (kind !== undefined) skipped.push(`has ${kind} on line ${index + 1}, but ${X25519_ONLY}`);
    const isIgnored = in_ssh_key || kind !== undefined || line === "" || line.startsWith("#");
    if (line.startsWith("-----")) in_ssh_key = kind !== undefined;
    if (isIgnored) continue;
    const isKey = line.startsWith("AGE-SECRET-KEY-1");
    const recipient = isKey ? await identityToRecipient(line).catch(() => undefined) : undefined;
    if (recipient === undefined)
      throw new SyntaxError(`has no secret key (AGE-SECRET-KEY-1…) on line ${index + 1}`);
    identities.set(recipient, line);
  }
  if (identities.size === 0) throw new SyntaxError(skipped[0] ?? "has no secret key");
  for (const text of skipped) onSkipped?.(text);
  return identities;
}

/** A check costs as much as sealing a task, and most programs have one recipient. */
let last_recipient: string | undefined;

/**
 * Whether the text is a recipient with a valid checksum. The errors of the library are dropped, because they would quote a
 * secret key that was given by mistake.
 */
export async function isRecipient(text: string): Promise<boolean> {
  if (!/^age1[a-z0-9]{58}$/.test(text)) return false;
  if (text === last_recipient) return true;
  const is_valid = await encryptText("", text).then(
    () => true,
    () => false,
  );
  if (is_valid) last_recipient = text;
  return is_valid;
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

/** The stream fails where the file was changed or cut, so the caller must not use its bytes before it has ended. */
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

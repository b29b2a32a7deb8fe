/** Names and checks the files that are attached to a new task. */
import type { CircuitView, RegisteredCircuit } from "../../api/circuits.ts";
import type { FieldError } from "../../api/problem.ts";
import { factsOf } from "../../proofs/systems/catalog.ts";
import { FILE_EXTENSION, FILE_NAME } from "../../proofs/systems/file-name.ts";

/** A browser can hash a file only by holding all of it in memory. */
const BYTES_MAX = 1_000_000_000;

export interface Attachment {
  /** The name under which the prover receives the file. */
  readonly name: string;
  readonly file: File;
}

/** Returns the only names under which the built-in prover reads a file, if it supports the circuit's system. */
export function namesRead({ system }: RegisteredCircuit): readonly string[] {
  const facts = factsOf(system);
  if (facts === undefined || facts.proved_with === false) return [];
  return facts.input === "signals" ? ["input", "witness"] : ["input"];
}

/** Whether the built-in prover supports the circuit, but would fail a task that has a file with this name. */
export function isUnread(name: string, circuit: CircuitView | undefined): boolean {
  const read = circuit?.source === "registered" ? namesRead(circuit) : [];
  return read.length > 0 && !read.includes(name);
}

/** Lists the files that only a prover command can read. */
export function unreadErrors(
  attachments: readonly Attachment[],
  circuit: CircuitView,
): readonly FieldError[] {
  return attachments
    .filter(({ name }) => isUnread(name, circuit))
    .map(({ name, file }) => ({
      pointer: `/files/${name}`,
      detail: `The built-in prover can't read ${file.name} under the name ${name}.`,
    }));
}

/** Suggests an unused name: one that the built-in prover reads, or else the file's own without its extension. */
function nameFor(file: File, circuit: RegisteredCircuit, others: readonly Attachment[]): string {
  const isFree = (name: string): boolean => others.every((other) => other.name !== name);
  const role = file.name.toLowerCase().endsWith(".wtns") ? "witness" : "input";
  if (namesRead(circuit).includes(role) && isFree(role)) return role;
  const [stem = ""] = file.name.toLowerCase().split(".");
  const own =
    stem
      .replace(/[^a-z0-9_-]+/g, "-")
      .replace(/^[^a-z]+/, "")
      .slice(0, 28) || "file";
  let name = own;
  for (let nth = 2; !isFree(name); nth++) name = `${own}-${nth}`;
  return name;
}

/** A browser refuses to read a file that has been changed or removed since it was chosen. */
function isReadable(file: File): Promise<boolean> {
  return file
    .slice(0, 1)
    .arrayBuffer()
    .then(
      () => true,
      () => false,
    );
}

/** Adds the chosen files. One that was attached before takes the place of its outdated or identical copy. */
export async function withChosen(
  attachments: readonly Attachment[],
  chosen: readonly File[],
  circuit: RegisteredCircuit,
): Promise<readonly Attachment[]> {
  const readable = await Promise.all(attachments.map(({ file }) => isReadable(file)));
  const all = [...attachments];
  for (const file of chosen) {
    const at = attachments.findIndex(
      ({ file: old }, nth) =>
        old.name === file.name &&
        (!readable[nth] || (old.lastModified === file.lastModified && old.size === file.size)),
    );
    const name = attachments[at]?.name;
    if (name === undefined) all.push({ name: nameFor(file, circuit, all), file });
    else all[at] = { name, file };
  }
  return all;
}

/** Returns the extension that the prover sees. Some provers use it to detect the format. */
export function extensionOf({ name }: File): { readonly extension?: string } {
  const [extension = ""] = /(?<=.)\.[^.]*$/.exec(name) ?? [];
  return FILE_EXTENSION.test(extension) ? { extension } : {};
}

/** Finds the mistakes that should be reported before anything is uploaded. */
export async function attachmentErrors(attachments: readonly Attachment[]): Promise<readonly FieldError[]> {
  const readable = await Promise.all(attachments.map(({ file }) => isReadable(file)));
  return attachments.flatMap(({ name, file }, nth) =>
    [
      !FILE_NAME.test(name) &&
        `The name of ${file.name} must have up to 32 lowercase letters, digits, - or _, and start with a letter.`,
      attachments.findIndex((other) => other.name === name) < nth && `Two files are named ${name}.`,
      !readable[nth] && `${file.name} has changed since you attached it. Choose it again.`,
      file.size > BYTES_MAX && `${file.name} is larger than 1 GB, so submit it with troika submit --file.`,
    ].flatMap((detail) => (detail === false ? [] : { pointer: `/files/${name}`, detail })),
  );
}

/**
 * Warns about copies of snarkjs that the hook can't patch. Each warning is printed once, even if several
 * threads detect the same problem.
 */
import { readFileSync, statSync, writeSync } from "node:fs";
import { printable } from "../src/telemetry/printable.ts";

/**
 * We recognize a bundled snarkjs by its error messages, which survive minification. Each of its provers
 * contains one of these, as well as `WITNESS_MESSAGE`.
 */
const KEY_MESSAGES = ["groth16", "plonk", "fflonk"].map((protocol) => `zkey file is not ${protocol}`);
const WITNESS_MESSAGE = "Invalid witness length";
/** Files below this size are too small to contain a prover, which lets us skip reading most modules. */
const PROVER_BYTES_MIN = 8_000;
/** Matches the files that make up the two snarkjs entry points that the hook already patches. */
const REPLACED = /[\\/]snarkjs[\\/](?:src[\\/][^\\/]+|build[\\/]main\.cjs)$/;
const NO_SCRIPT = /\.(?:json|node|wasm)$/;
const CAUSES_MAX = 255;

/**
 * State shared by all threads. The first element records whether snarkjs was found, and the rest are hashes
 * that identify the warnings already printed.
 */
export type Findings = Int32Array;

export const newFindings = (): Findings => new Int32Array(new SharedArrayBuffer(4 * (1 + CAUSES_MAX)));
export const markFound = (findings: Findings): void => void Atomics.store(findings, 0, 1);
export const wasFound = (findings: Findings): boolean => Atomics.load(findings, 0) === 1;

function isNew(findings: Findings, cause: string): boolean {
  let hash = 0x811c9dc5;
  for (const byte of Buffer.from(cause)) hash = Math.imul(hash ^ byte, 0x1000193);
  hash ||= 1;
  for (let at = 1; at < findings.length; at++) {
    const before = Atomics.compareExchange(findings, at, 0, hash);
    if (before === 0 || before === hash) return before === 0;
  }
  return true;
}

export function warnOnce(findings: Findings, cause: string, text: string): void {
  markFound(findings);
  if (!isNew(findings, cause)) return;
  const line = `troika/snarkjs: ${printable(text)}\n`;
  try {
    // In a worker thread, `process.stderr` is asynchronous, and the program may exit before it is flushed.
    writeSync(2, line);
  } catch {
    console.error(line.trimEnd());
  }
}

function containsProver(path: string): boolean {
  try {
    if (statSync(path).size < PROVER_BYTES_MIN) return false;
    const content = readFileSync(path);
    return content.includes(WITNESS_MESSAGE) && KEY_MESSAGES.some((message) => content.includes(message));
  } catch {
    // Another loader may provide a module that isn't on the disk.
    return false;
  }
}

const searched = new Set<string>();

export function warnOfCopy(findings: Findings, path: string): void {
  if (searched.has(path) || REPLACED.test(path) || NO_SCRIPT.test(path)) return;
  searched.add(path);
  if (containsProver(path))
    warnOnce(
      findings,
      path,
      `${path} contains its own copy of snarkjs, which the hook can't replace. Any proof that uses this copy runs on this machine. Mark "snarkjs" as external in the bundler, or import from troika-client/snarkjs.`,
    );
}

/** Starts the Web Worker that verifies proofs. */
import type { CheckedProof, ProofCheck } from "../verify.ts";

/** The Trusted Types API, which TypeScript doesn't declare yet and not every browser supports. */
interface TrustedTypes {
  createPolicy(
    name: string,
    rules: { readonly createScriptURL: () => string },
  ): { createScriptURL(address: string): string };
}

const ADDRESS = new URL("./verify.js", import.meta.url).href;
const { trustedTypes } = globalThis as { readonly trustedTypes?: TrustedTypes };
/**
 * The only Trusted Types policy that our Content Security Policy allows. It always returns the verifier's
 * URL.
 */
const policy = trustedTypes?.createPolicy("troika", { createScriptURL: () => ADDRESS });

interface Verifier {
  readonly worker: Worker;
  readonly broken: Promise<never>;
}

let verifier: Verifier | undefined;

/** Loads the verifier, so that later checks need no network. */
export function loadVerifier(): Verifier {
  if (verifier !== undefined) return verifier;
  const worker = new Worker(policy?.createScriptURL("") ?? ADDRESS, { type: "module" });
  const broken = new Promise<never>((_, reject) => {
    worker.addEventListener("error", ({ message }) => {
      verifier = undefined;
      worker.terminate();
      reject(new Error(message ? `The verifier failed: ${message}` : "The verifier could not be loaded"));
    });
  });
  broken.catch(() => {});
  verifier = { worker, broken };
  return verifier;
}

export function verifyHere(check: ProofCheck): Promise<CheckedProof> {
  const { worker, broken } = loadVerifier();
  const { port1, port2 } = new MessageChannel();
  const response = new Promise<CheckedProof>((resolve) => {
    port1.onmessage = ({ data }: MessageEvent<CheckedProof>) => {
      port1.close();
      resolve(data);
    };
  });
  worker.postMessage(check, [port2]);
  return Promise.race([response, broken]);
}

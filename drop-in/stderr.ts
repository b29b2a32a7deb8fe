import { printable } from "../src/telemetry/printable.ts";

/** Prints a message to stderr. Control characters are escaped, because the text may come from the cluster. */
export function say(text: string): void {
  console.error(`troika/snarkjs: ${printable(text)}`);
}

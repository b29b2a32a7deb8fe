import { printable } from "../src/telemetry/printable.ts";

/** Prints a message to stderr. Control characters are escaped, because the text may come from the cluster. */
export function printNotice(text: string): void {
  console.error(`troika/snarkjs: ${printable(text)}`);
}

import { printable } from "../src/telemetry/printable.ts";

/** The text may come from the cluster, so its control characters are escaped. */
export function say(text: string): void {
  console.error(`troika/snarkjs: ${printable(text)}`);
}

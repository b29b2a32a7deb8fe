/** Logs the cluster's warnings, such as those about an ignored option. */
import { printable } from "../telemetry/printable.ts";

const REMEMBERED_MAX = 1_000;

/** Wraps `log` so that it gets each warning once. Warnings that differ only in a batch index count as one. */
export function withoutRepeats(log: (warning: string) => void): (warning: string) => void {
  const logged = new Set<string>();
  return (warning) => {
    const key = warning.replace(/\[\d+\]/g, "");
    if (logged.has(key)) return;
    if (logged.size >= REMEMBERED_MAX) logged.clear();
    logged.add(key);
    log(warning);
  };
}

/** Logs each distinct warning once per process. */
export const logWarning = withoutRepeats((warning) => console.warn(`troika: ${printable(warning)}`));

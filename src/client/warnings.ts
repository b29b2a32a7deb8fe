/** Logs the cluster's warnings, such as those about an ignored option. */
import { printable } from "../telemetry/printable.ts";

const REMEMBERED_MAX = 1_000;
const logged = new Set<string>();

/** Logs each distinct warning once per process. Warnings that differ only in a batch index count as one. */
export function logWarning(warning: string): void {
  const key = warning.replace(/\[\d+\]/g, "");
  if (logged.has(key)) return;
  if (logged.size >= REMEMBERED_MAX) logged.clear();
  logged.add(key);
  console.warn(`troika: ${printable(warning)}`);
}

/** What the command line and the dashboard say about a worker that seems broken. */
import { headline } from "./headline.ts";
import type { WorkerView } from "./workers.ts";

export function failingText({ failures, error }: NonNullable<WorkerView["failing"]>): string {
  const attempts = failures === 1 ? "Its last attempt has" : `Its last ${failures} attempts have`;
  const last = error === undefined ? "" : ` Last error: ${headline(error)}`;
  return `${attempts} failed. Tasks that no other worker proves wait for a repair.${last}`;
}

/**
 * The fields that report why a cluster is rejecting tasks. A file store outage only affects tasks with files,
 * but it is also listed in `refusals` so that health checks that read only that list notice it.
 */
import type { Overview } from "./overview.ts";

type Status = Pick<Overview, "refusals" | "file_store_error">;

export const filesUnavailable = (error: string): string => `their files cannot be stored or read: ${error}`;

/** The reasons for rejecting new tasks, apart from an outage of the file store. */
export function otherRefusals({ refusals = [], file_store_error }: Status): string[] {
  return refusals.filter((reason) => reason !== filesUnavailable(file_store_error ?? ""));
}

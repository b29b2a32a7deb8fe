/** An outage of the file store affects only tasks with files. It is also listed in `refusals`, so that the checks of older clients fail. */
import type { Overview } from "./overview.ts";

type Status = Pick<Overview, "refusals" | "file_store_error">;

export const filesUnavailable = (error: string): string => `their files cannot be stored or read: ${error}`;

/** The reasons for rejecting new tasks, apart from an outage of the file store. */
export function otherRefusals({ refusals = [], file_store_error }: Status): string[] {
  return refusals.filter((reason) => reason !== filesUnavailable(file_store_error ?? ""));
}

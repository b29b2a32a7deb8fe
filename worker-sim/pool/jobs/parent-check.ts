/**
 * Checks whether work from an earlier lease is still valid for a task with parents. A cluster that is restored
 * from a backup may prove a parent again, and get a different result. A lease that was in the backup needs no
 * check, because its parents had already completed.
 */

import { ClientError } from "../../../src/client/index.ts";
import { forEachConcurrently } from "../../../src/util/concurrently.ts";
import { CONCURRENT_REQUESTS } from "../../prover/downloads/download-each.ts";
import { hashOfResult } from "../../prover/downloads/parent-results.ts";
import type { Delivery } from "../delivery/delivery.ts";

/**
 * Compares recorded hashes with the parents' current results. Returns `unknown` if one can't be read, for
 * example because the lease that gave us access has ended.
 *
 * @param hashes The hashes by task ID, or undefined if the work comes from a release that didn't record them.
 */
export async function compareParents(
  { client, signal }: Pick<Delivery, "client" | "signal">,
  hashes: Readonly<Record<string, string>> | undefined,
): Promise<"same" | "changed" | "unknown"> {
  if (hashes === undefined) return "changed";
  let isChanged = false;
  try {
    await forEachConcurrently(Object.entries(hashes), CONCURRENT_REQUESTS, async ([taskId, hash]) => {
      if (!isChanged && hashOfResult(await client.files.result(taskId, { signal })) !== hash)
        isChanged = true;
    });
    return isChanged ? "changed" : "same";
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return isChanged ? "changed" : "unknown";
  }
}

export const PARENT_CHANGED_LOG = "earlier work discarded: a parent may have been proved again since";

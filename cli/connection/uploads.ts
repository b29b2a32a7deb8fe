/**
 * Tracks uploaded files, so that we can release their holds if the command fails before a task or circuit
 * uses them.
 */
import { releaseHolds } from "../../src/client/holds.ts";

/** How long the cluster keeps a released file, so that rerunning the command doesn't upload it again. */
const KEEP_MS = 3_600_000;
const uploaded: string[] = [];

export function noteUpload(fileId: string): void {
  uploaded.push(fileId);
}

export function releaseUploads(): Promise<void> {
  return releaseHolds(uploaded.splice(0), KEEP_MS);
}

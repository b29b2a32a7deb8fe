/** A command that fails between an upload and the request that names the file must leave no hold on it. */
import { releaseHolds } from "../../src/client/holds.ts";

/** The cluster keeps the bytes so long, so that a repeat of the command need not upload them again. */
const KEEP_MS = 3_600_000;
const uploaded: string[] = [];

export function noteUpload(file_id: string): void {
  uploaded.push(file_id);
}

export function releaseUploads(): Promise<void> {
  return releaseHolds(uploaded.splice(0), KEEP_MS);
}

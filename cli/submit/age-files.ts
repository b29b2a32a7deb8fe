/** Keeps a request that was sealed by hand from uploading an unencrypted file. */
import { createReadStream, statSync } from "node:fs";
import { text } from "node:stream/consumers";
import { Problem } from "../../process/problem.ts";
import type { NamedPaths } from "../connection/transfers.ts";

/** The first line of a binary age file. Pools can't open armored files. */
const AGE_HEADER = "age-encryption.org/v1\n";

export async function requireAgeFiles(paths: NamedPaths = {}): Promise<void> {
  for (const path of Object.values(paths)) {
    // The upload reports a file that has disappeared.
    if (!statSync(path, { throwIfNoEntry: false })?.isFile()) continue;
    if ((await text(createReadStream(path, { end: AGE_HEADER.length - 1 }))) !== AGE_HEADER)
      throw new Problem(
        `${path} isn't a binary age file, although the request is sealed, so it wasn't uploaded. Encrypt it without --armor and add its key to the envelope, or pass the plain input with --seal RECIPIENT.`,
      );
  }
}

/** Keeps a request that was sealed by hand from uploading an unencrypted file. */
import { createReadStream, statSync } from "node:fs";
import { text } from "node:stream/consumers";
import { Problem } from "../../process/problem.ts";
import type { NamedPaths } from "../connection/transfers.ts";

const AGE_HEADER = /^(?:age-encryption\.org\/|\s*-----BEGIN AGE ENCRYPTED FILE-----)/;
const HEADER_BYTES = 256;

export async function requireAgeFiles(paths: NamedPaths = {}): Promise<void> {
  for (const path of Object.values(paths)) {
    // The upload reports a file that has disappeared.
    if (!statSync(path, { throwIfNoEntry: false })?.isFile()) continue;
    if (!AGE_HEADER.test(await text(createReadStream(path, { end: HEADER_BYTES }))))
      throw new Problem(
        `${path} isn't encrypted with age, although the request is sealed, so it wasn't uploaded. Encrypt it and add its key to the envelope, or pass the plain input with --seal RECIPIENT.`,
      );
  }
}

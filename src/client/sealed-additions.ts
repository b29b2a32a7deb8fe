/** Refuses what was added to a body after `seal`, because the envelope doesn't protect it. */
import { encodeBody, invalidValue, notSent } from "./encode.ts";
import { checkSealedFields } from "./sealed-fields.ts";

type FileIdentity = Readonly<Record<"file_id" | "sha256", string>>;

/** Returns the check for a body with this unencrypted input and `expect`, and these encrypted files. */
export function additionCheckOf(
  clear: object,
  sealedExpect: unknown,
  sealedFiles: readonly FileIdentity[],
): (body: object) => void {
  const sealedFields = { input: encodeBody(clear), expect: encodeBody(sealedExpect ?? {}) };
  const allowedFiles = sealedFiles.map(({ file_id, sha256 }) => ({ file_id, sha256 }));
  return (body) => {
    checkSealedFields(body, invalidValue);
    for (const [field, text] of Object.entries(sealedFields))
      if (![text, "{}"].includes(encodeBody(Object(body)[field] ?? {})))
        throw notSent(
          `${field} has changed since seal(), and would be sent unencrypted; pass all of it to seal()`,
        );
    for (const [name, file] of Object.entries(Object(body).files ?? {})) {
      const { file_id, sha256 } = Object(file);
      if (!allowedFiles.some((own) => own.file_id === file_id || own.sha256 === sha256))
        throw notSent(
          `the file ${name} was added after seal(); encrypt it with sealFile(), and pass it to seal()`,
        );
    }
  };
}

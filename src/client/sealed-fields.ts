/**
 * Checks the unencrypted parts of a sealed task that may have been stored or sealed by hand. The router would reject
 * the same mistakes, but only after it has received their secrets. Callers pass in the functions of `encode.ts`,
 * which depends on this file through `node-fetch.ts`.
 */
import { parseExactJson } from "../api/json-file.ts";
import { OPTION_NAMES } from "../api/task-options.ts";
import { InvalidField } from "../proofs/inputs/invalid-field.ts";
import {
  checkClearExpect,
  checkClearSignals,
  NOT_PUBLIC,
  type PublicSignals,
} from "../proofs/systems/clear-signals.ts";

type Invalid = (field: string, message: string) => Error;

/** Throws if a task with `sealed` has no envelope, a field that isn't an option, or a file's contents. */
export function checkSealedFields(task: object, invalid: Invalid): void {
  if (typeof Object(task).sealed?.envelope !== "string")
    throw invalid("sealed", "sealed has no envelope; pass the result of seal() as the whole body");
  for (const [name, value] of Object.entries(task))
    if (value != null && name !== "circuit" && !OPTION_NAMES.includes(name))
      throw invalid(
        name,
        `a sealed task can't include the field ${name}, because it would be sent unencrypted`,
      );
  for (const [name, file] of Object.entries(Object(task).files ?? {}))
    if (Object(file).file_id === undefined && Object(file).url === undefined)
      throw invalid(
        `files.${name}`,
        `the file ${name} has no file_id or url; encrypt and upload it with sealFile()`,
      );
}

/** Checks only the names, because reading a Noir value needs packages that the client doesn't have. */
function checkClearParameters(abi: unknown, input: object): void {
  const parameters: readonly Readonly<Record<string, unknown>>[] = Object(abi).parameters;
  const isPublic = (key: string): boolean =>
    key === "return" || parameters.some(({ name, visibility }) => name === key && visibility === "public");
  const secret = Object.keys(input).find((key) => !isPublic(key));
  if (secret !== undefined) throw new InvalidField(`input.${secret}`, NOT_PUBLIC);
}

/** Checks a task's fields if it is sealed. If it has an input or `expect`, returns a check that they are public. */
export function checkStoredTask(
  task: unknown,
  encode: (task: object) => string,
  invalid: Invalid,
): ((circuit: { readonly signals: PublicSignals; readonly abi?: unknown }) => void) | undefined {
  if (!Object(task).sealed) return undefined;
  // Check what will be sent, because the caller may have changed its objects since the task's snapshot.
  const sent = Object(parseExactJson(encode(Object(task))));
  checkSealedFields(sent, invalid);
  const clear = Object(sent.input);
  if (Object.keys(clear).length === 0 && sent.expect == null) return undefined;
  return ({ signals, abi }) => {
    try {
      checkClearExpect(signals, abi !== undefined, sent.expect);
      if (abi === undefined) checkClearSignals(signals, clear);
      else checkClearParameters(abi, clear);
    } catch (error) {
      if (!(error instanceof InvalidField)) throw error;
      throw invalid(error.field, `the task can't be submitted: ${error.message}`);
    }
  };
}

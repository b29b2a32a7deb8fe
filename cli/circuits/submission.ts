import { ExactNumber } from "../../src/util/exact-numbers.ts";

/** Checks whether `files` contains file references, as opposed to being a circuit signal with that name. */
export function hasFileReferences({ files }: { readonly files?: unknown }): boolean {
  return Object.values(files ?? {}).some((file) => file?.file_id !== undefined || file?.url !== undefined);
}

/** Checks whether `sealed` contains an envelope, as opposed to being a circuit signal with that name. */
export function isSealed({ sealed }: { readonly sealed?: unknown }): boolean {
  return typeof (Object(sealed).envelope ?? Object(sealed).Envelope) === "string";
}

export function hasParentIds({ after }: { readonly after?: unknown }): boolean {
  return Object.values(after ?? {}).some((id) => /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(id));
}

/**
 * Normalizes the user's input for a registered circuit. It can be a complete submission or just the `input`
 * field, like snarkjs's `input.json`.
 */
export function registeredSubmission(given: object): { readonly input: object; readonly expect?: unknown } {
  const input =
    "input" in given && given.input !== null
      ? given.input
      : hasFileReferences(given) || isSealed(given) || hasParentIds(given)
        ? {}
        : undefined;
  return typeof input === "object" &&
    input !== null &&
    !Array.isArray(input) &&
    !(input instanceof ExactNumber)
    ? { ...given, input }
    : { input: given };
}

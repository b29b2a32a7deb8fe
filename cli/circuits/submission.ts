/** A file for a registered circuit is a whole submission, or only its `input`, like the `input.json` of snarkjs. */
export function registeredSubmission(given: object): { readonly input: object; readonly expect?: unknown } {
  const input = "input" in given ? given.input : undefined;
  return typeof input === "object" && input !== null && !Array.isArray(input)
    ? { ...given, input }
    : { input: given };
}

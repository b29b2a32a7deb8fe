import type { CircuitResponse } from "../../src/api/circuits.ts";
import { ClientError, hasCode } from "../../src/client/errors.ts";

/** Returns a `catch` handler for a submission, which tells the user how to submit an input that is too large. */
export function advisingFile({ source }: Pick<CircuitResponse, "source">): (error: unknown) => never {
  return (error) => {
    // Built-in circuits don't accept files.
    if (!hasCode(error, "too-large") || source !== "registered") throw error;
    const message = `${error.message}. Upload a large input with --file NAME=PATH instead`;
    throw new ClientError({ ...error, message, cause: error });
  };
}

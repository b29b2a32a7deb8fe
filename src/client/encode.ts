/** Makes headers and body of a request before the first attempt, so that a mistake of the caller is not taken for an outage. */
import { withDigits } from "../proofs/exact-numbers.ts";
import { ClientError } from "./errors.ts";

export function notSent(message: string, cause?: unknown): ClientError {
  return new ClientError({ code: "invalid-request", status: 0, message, retryable: false, cause });
}

/**
 * A `BigInt` becomes a decimal string, and an `ExactNumber` a number. All else keeps the form of `JSON.stringify`: provers and
 * idempotency keys rely on it.
 */
export function encodeBody(body: unknown): string {
  try {
    return withDigits(() =>
      JSON.stringify(body, (_, value: unknown) => (typeof value === "bigint" ? value.toString() : value)),
    );
  } catch (cause) {
    throw notSent(`the request body can't be serialized as JSON (${String(cause).split("\n")[0]})`, cause);
  }
}

export function checkHeaders(headers: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(headers)) {
    // The error of `fetch` would quote the token.
    if (/[^\t -~\x80-\xff]/.test(value.trim()))
      throw notSent(
        `the ${name === "authorization" ? "token" : `${name} header`} contains an invalid character, such as a line break`,
      );
  }
}

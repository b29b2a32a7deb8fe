/**
 * Formats a request as a curl command. It refers to `$TROIKA_TOKEN` instead of including the actual token.
 */
import { writeExactJson } from "../../util/exact-numbers.ts";
import { shellQuoted } from "../../util/shell.ts";

export interface ShownRequest {
  readonly method?: "GET" | "POST" | "PUT";
  readonly url: string;
  readonly body?: unknown;
  /** Whether the server requires a token. */
  readonly token: boolean;
}

export function curl({ method = "GET", url, body, token }: ShownRequest): string {
  return [
    "curl",
    ...(method === "GET" ? [] : ["-X", method]),
    shellQuoted(url),
    ...(token ? ['-H "Authorization: Bearer $TROIKA_TOKEN"'] : []),
    ...(body === undefined
      ? []
      : ["-H 'Content-Type: application/json'", "-d", shellQuoted(writeExactJson(body))]),
  ].join(" ");
}

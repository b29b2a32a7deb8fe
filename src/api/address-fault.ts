/** Decides which cluster addresses may receive a token and private inputs. */
import { isLoopback } from "./loopback.ts";

/**
 * Returns what is wrong with a list of addresses, as the rest of a sentence about it, or undefined if they
 * are safe.
 *
 * An `@` is rejected anywhere, because a slash or a comma in a password makes the text before it look like
 * the host. For the same reason, no part of such a list may be printed.
 *
 * @param isBound Whether requests use a service binding instead of the network.
 */
export function addressFault(urls: readonly string[], isBound = false): string | undefined {
  if (urls.some((url) => url.includes("@")))
    return 'contains "@". Use a token instead of a user name and password, and write "@" in a path as %40';
  // In a browser, an address can be relative to the page.
  const page: string | undefined = Object(globalThis).location?.href;
  for (const url of urls) {
    if (isBound || !URL.canParse(url, page)) continue;
    const { protocol, hostname, origin } = new URL(url, page);
    if (protocol === "http:" && !isLoopback(hostname))
      return `points to ${origin}, but plain HTTP is allowed only for localhost. Use an https:// address`;
  }
  return undefined;
}

import { addressFault } from "../src/api/address-fault.ts";
import { SettingProblem } from "./problem.ts";

/**
 * Parses a comma-separated list of cluster URLs.
 *
 * @param name The environment variable or flag to mention in errors.
 * @throws {SettingProblem} If the list is empty or contains an invalid or unsafe URL.
 */
export function addresses(name: string, text: string): readonly string[] {
  const urls = text
    .split(",")
    .map((part) => part.trim())
    .filter((part) => part !== "");
  const fault = addressFault(urls);
  if (fault !== undefined) throw new SettingProblem(name, `${fault}.`);
  for (const url of urls) {
    const protocol = URL.parse(url)?.protocol;
    if (protocol !== "http:" && protocol !== "https:") {
      const scheme = /^(localhost|127\.|\[::1])/.test(url) ? "http" : "https";
      const hint =
        /^[\w.:[\]-]+\/?$/.test(url) && URL.canParse(`${scheme}://${url}`)
          ? ` Did you mean ${scheme}://${url}?`
          : "";
      throw new SettingProblem(
        name,
        `contains "${url}", which doesn't look like an http:// or https:// address.${hint}`,
      );
    }
  }
  if (urls.length === 0)
    throw new SettingProblem(
      name,
      `is "${text}", but it must be one or more addresses, separated by commas.`,
    );
  return urls;
}

/** Returns the host without the brackets of an IPv6 address. */
export function bareHost({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, "");
}

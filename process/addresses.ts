import { UsageProblem } from "./problem.ts";

/**
 * The addresses of a cluster, which users separate by commas.
 *
 * @param name of the variable or flag
 * @throws {UsageProblem}
 */
export function addresses(name: string, text: string): readonly string[] {
  const urls = text
    .split(",")
    .map((part) => part.trim())
    .filter((part) => part !== "");
  for (const url of urls) {
    const protocol = URL.parse(url)?.protocol;
    if (protocol !== "http:" && protocol !== "https:") {
      throw new UsageProblem(`${name} is "${text}", but "${url}" in it is not an http or https address.`);
    }
  }
  if (urls.length === 0)
    throw new UsageProblem(`${name} is "${text}", but it must be an address or a comma list of them.`);
  return urls;
}

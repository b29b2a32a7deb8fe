/**
 * Describes where Cloudflare places a Durable Object for each location hint. See
 * developers.cloudflare.com/durable-objects/reference/data-location/.
 */

export const JURISDICTIONS = ["eu", "us"] as const;
export type Jurisdiction = (typeof JURISDICTIONS)[number];

export const HINTS_WITHIN: Readonly<Record<Jurisdiction, readonly string[]>> = {
  eu: ["weur", "eeur"],
  us: ["wnam", "enam"],
};

/**
 * Hints that resolve to other regions. For `sam`, `afr` and `me`, Cloudflare uses a nearby region instead,
 * and `apac` covers two smaller regions.
 */
const MAY_END_UP_IN: Readonly<Record<string, readonly string[]>> = {
  sam: ["enam"],
  afr: ["weur", "eeur"],
  me: ["weur", "eeur", "apac-se"],
  apac: ["apac-ne", "apac-se"],
};

/** Returns two hints whose objects may be in the same region, or undefined if there are none. */
export function overlappingHints(hints: readonly string[]): readonly [string, string] | undefined {
  const regionsOf = (hint: string): readonly string[] => MAY_END_UP_IN[hint] ?? [hint];
  for (const [at, one] of hints.entries()) {
    const other = hints
      .slice(at + 1)
      .find((hint) => regionsOf(hint).some((region) => regionsOf(one).includes(region)));
    if (other !== undefined) return [one, other];
  }
  return undefined;
}

/** Builds JSON that takes many times its size once it is parsed. */

/** Returns JSON of at most this many bytes. */
export type Shape = (bytes: number) => string;

let unique = 36 ** 4;
export const newName = (): string => (unique++).toString(36);

export const repeated = (count: number, part: () => string): string =>
  Array.from({ length: count }, part).join();

/** The first number can't be a double, so the router has to parse the list twice. */
function listOf(part: () => string): Shape {
  return (bytes) =>
    `[12345678901234567891,${repeated(Math.floor((bytes - 22) / (part().length + 1)), part)}]`;
}

export const SHAPES = {
  text: (bytes) => `"${"x".repeat(bytes - 2)}"`,
  "wide text": (bytes) => `"€${"x".repeat(bytes - 5)}"`,
  decimals: listOf(() => "1.0"),
  digits: listOf(() => "0"),
  "empty objects": listOf(() => "{}"),
  "nested lists": listOf(() => "[".repeat(20) + "]".repeat(20)),
  "small objects": listOf(() => `{"${newName()}":0}`),
  "one large object": (bytes) => `{"":-0,${repeated(Math.floor(bytes / 10) - 1, () => `"${newName()}":0`)}}`,
} satisfies Record<string, Shape>;

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const DASHBOARD = join(import.meta.dirname, "../../src/dashboard");
/** Classes that exist only so that browser tests can select an element. */
const TEST_SELECTORS = ["node"];

const read = (pattern: string): string[] =>
  globSync(pattern, { cwd: DASHBOARD }).map((file) => readFileSync(join(DASHBOARD, file), "utf8"));

const captures = (texts: readonly string[], pattern: RegExp): string[] =>
  texts.flatMap((text) => Array.from(text.matchAll(pattern), ([, captured = ""]) => captured));

test("every literal class name in a component appears in a stylesheet", () => {
  const styled = new Set(captures(read("**/*.css"), /\.([a-z][\w-]*)/g));
  const attributes = captures(read("**/*.tsx"), /\bclass=("[^"]*"|\{(?:[^{}]|\{[^{}]*\})*\})/g);
  const literals = [
    ...captures(attributes, /"([^"]*)"/g),
    ...captures(attributes, /`([^`]*)`/g).map((template) => template.replaceAll(/\$\{[^}]*\}/g, "")),
  ];
  const used = captures(literals, /(\S+)/g);
  expect(used).toContain("replica-list");
  expect(used.filter((name) => !styled.has(name))).toEqual(TEST_SELECTORS);
});

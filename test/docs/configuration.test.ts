/** Checks that docs/reference/configuration.md lists every setting with the correct default. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { variables } from "../../src/config/variables.ts";

const page = readFileSync(new URL("../../docs/reference/configuration.md", import.meta.url), "utf8");

/** Returns a setting's default, formatted as on the page, or undefined if it has no default. */
function defaultOf(variable: string, profile: string): string | undefined {
  const value: unknown = Reflect.get(parseConfiguration({ PROFILE: profile }), variable.toLowerCase());
  if (value === undefined || typeof value === "string") return value;
  if (typeof value === "boolean") return value ? "on" : "off";
  return Array.isArray(value) ? value.join("-") : String(value);
}

test("every setting is documented", () => {
  const missing = Object.keys(variables.shape).filter((variable) => !page.includes(`\`${variable}\``));
  expect(missing).toEqual([]);
});

test("the documented defaults are correct", () => {
  const rows = Array.from(page.matchAll(/^\| `([A-Z_]+)` \| `([^`]+)` \|/gm));
  expect(rows.length).toBeGreaterThan(15);
  for (const [, variable = "", value] of rows)
    expect([variable, defaultOf(variable, "balanced")]).toEqual([variable, value]);
});

test("the documented defaults of each profile are correct", () => {
  const rows = Array.from(
    page.matchAll(/^\| `([A-Z_]+)` \| ([\d-]+) \| ([\d-]+) \| ([\d-]+) \| ([\d-]+) \| ([\d-]+) \|$/gm),
  );
  expect(rows.length).toBe(9);
  const profiles = ["latency", "balanced", "throughput", "geo", "cloudflare"];
  for (const [, variable = "", ...cells] of rows)
    expect([variable, ...profiles.map((profile) => defaultOf(variable, profile))]).toEqual([
      variable,
      ...cells,
    ]);
});

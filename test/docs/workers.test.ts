/** Checks that docs/workers.md and `examples/worker` agree. test/package/package.test.ts runs them. */
import { readFileSync } from "node:fs";
import { parse } from "smol-toml";
import { expect, test } from "vitest";
import { projectConfiguration } from "../../cli/project/wrangler.ts";
import { examplesOf } from "./examples.ts";

const read = (name: string): string =>
  readFileSync(new URL(`../../examples/worker/${name}`, import.meta.url), "utf8");
const blocks = (wanted: string): readonly string[] =>
  examplesOf("workers").flatMap(({ language, text }) => (language === wanted ? text.trim() : []));
const [bindings = "", staging = ""] = blocks("toml");

test("the example's cluster is what `troika init` writes, plus the page's bindings", () => {
  const expected = { ...parse(projectConfiguration()), ...parse(bindings) };
  expect(parse(read("cluster/wrangler.toml"))).toEqual({ ...expected, name: "proof-orders-cluster" });
});

test("the page's staging section repeats the application's bindings, with names of its own", () => {
  const renamed = read("wrangler.toml").replaceAll(/"(proof-orders[\w-]*)"/g, '"$1-staging"');
  const { vars, services, queues, d1_databases } = parse(renamed);
  expect(parse(staging)).toEqual({ env: { staging: { vars, services, queues, d1_databases } } });
});

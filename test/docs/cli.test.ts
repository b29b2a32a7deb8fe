import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { cliPage } from "../../scripts/make-cli.ts";

test("docs/reference/cli.md matches the output of `npm run docs`", async () => {
  expect(readFileSync(new URL("../../docs/reference/cli.md", import.meta.url), "utf8")).toBe(await cliPage());
});

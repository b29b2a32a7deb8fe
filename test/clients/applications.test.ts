import { createHash } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { APPLICATIONS } from "./applications.ts";

// Users can't edit their programs when we break them, so we don't edit these either. Only add lines to
// SHA256SUMS.
test("the applications of earlier releases are unchanged", () => {
  const read = (name: string) => readFileSync(join(APPLICATIONS, name));
  const sums = globSync("*/*", { cwd: APPLICATIONS }).map(
    (name) => `${createHash("sha256").update(read(name)).digest("hex")}  ${name}`,
  );
  expect(sums.sort()).toEqual(String(read("SHA256SUMS")).trimEnd().split("\n").sort());
});

/** Checks that the client reference matches the client's actual methods and version. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { createClient } from "../../src/client/index.ts";

const page = readFileSync(new URL("../../docs/reference/client.md", import.meta.url), "utf8");

test("docs/reference/client.md lists exactly the client's methods", () => {
  const methods = Object.entries(createClient({ url: "http://localhost" })).flatMap(([name, part]) =>
    typeof part === "function" ? [name] : Object.keys(part).map((method) => `${name}.${method}`),
  );
  const tables = page.matchAll(/^\| `client\.([\w.]*)` .*\n\|-.*\n((?:\|.*\n)+)/gm);
  const listed = Array.from(tables, ([, part, rows = ""]) =>
    rows
      .split("\n")
      .flatMap((row) =>
        Array.from((row.split("|")[1] ?? "").matchAll(/`(\w+)/g), ([, name]) => `${part}${name}`),
      ),
  );
  expect(listed.flat().toSorted()).toEqual(methods.toSorted());
});

test("the install command in docs/reference/client.md uses the current version", () => {
  expect(page).toContain(`troika-client-${manifest.version}.tgz`);
});

/** Enforces a budget for the dashboard's compressed download size. */
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { dashboardFiles } from "../../src/dashboard/build.ts";

const KIB = 1_024;
const files = await dashboardFiles();

/** Returns a file and its transitive static imports. */
function withImports(name: string): readonly string[] {
  const text = files[name];
  if (text === undefined) throw new Error(`the dashboard has no file ${name}`);
  const imports = [...text.matchAll(/(?:from|import)"\.\/([^"]+)"/g)];
  return [name, ...imports.flatMap(([, imported = ""]) => withImports(imported))];
}

function sizeOf(names: readonly string[]): number {
  return [...new Set(names)].reduce((sum, name) => sum + gzipSync(files[name] ?? "").length, 0);
}

test("the initial page load is at most 76 KiB, and the verifier at most 48.4 KiB", () => {
  const first = ["page.html", "style.css", "main.js"].flatMap(withImports);
  const verifier = withImports("verify.js");
  // The client loads these only to read or save a file, or to erase a tag. The dashboard does none of that.
  const UNUSED = /^(portable-hash|save-file|erase)-/;
  const views = Object.keys(files).filter(
    (name) => ![...first, ...verifier].includes(name) && !UNUSED.test(name),
  );
  expect(sizeOf(first)).toBeLessThanOrEqual(76 * KIB);
  expect(sizeOf(verifier)).toBeLessThanOrEqual(48.4 * KIB);
  expect(views).toEqual([expect.stringMatching(/^lazy-views-/)]);
  expect(sizeOf(views)).toBeLessThanOrEqual(44 * KIB);
});

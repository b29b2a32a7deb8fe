/** What a browser loads for the dashboard, compressed. */
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { buildDashboard } from "../../src/dashboard/build.ts";

const KIB = 1_024;
/** Loaded only for a task that has a proof. */
const LATER: Readonly<Record<string, number>> = { "verify.js": 38 * KIB };

test("the page needs at most 64 KiB before anything is clicked, and 38 KiB to verify a proof", async () => {
  const files = Object.entries(await buildDashboard());
  const sizes = files.map(([name, text]) => [name, gzipSync(text).length] as const);
  const first = sizes.filter(([name]) => LATER[name] === undefined);
  expect(first.reduce((sum, [, bytes]) => sum + bytes, 0)).toBeLessThanOrEqual(64 * KIB);
  for (const [name, bytes] of sizes) expect([name, bytes <= (LATER[name] ?? 64 * KIB)]).toEqual([name, true]);
  expect(sizes.map(([name]) => name)).toEqual(
    expect.arrayContaining(["page.html", "main.js", "style.css", "verify.js"]),
  );
});

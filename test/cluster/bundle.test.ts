/** Guards the bundle's size, because a router or replica parses and runs all of it on every start. */
import { expect, test } from "vitest";
import { bundleWorker } from "../support/bundle.ts";

// `import { z }` would bundle all of zod's locales. esbuild can drop the unused ones only with
// `import * as z`.
test("the Worker bundles only zod's English messages", async () => {
  const { code } = await bundleWorker();
  expect(["Too big: expected", "Trop grand"].filter((text) => code.includes(text))).toEqual([
    "Too big: expected",
  ]);
});

/** Every start of a router or replica parses and runs the whole bundle. */
import { expect, test } from "vitest";
import { bundleWorker } from "../support/bundle.ts";

// esbuild can drop unused exports after `import * as z`, but not after `import { z }`.
test("the Worker has only the English messages of zod", async () => {
  const { code } = await bundleWorker();
  expect(["Too big: expected", "Trop grand"].filter((text) => code.includes(text))).toEqual([
    "Too big: expected",
  ]);
});

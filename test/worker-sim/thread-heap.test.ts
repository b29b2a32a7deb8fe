/** A proving thread collects its garbage after each large proof, which takes longer the more it has loaded. */
import { expect, test } from "vitest";
import { packagesLoadedBy } from "../support/loaded-packages.ts";

test("a proving thread starts with only the packages that it needs", async () => {
  const main = new URL("../../worker-sim/prover/thread/main.ts", import.meta.url);
  const loaded = await packagesLoadedBy(`await import("${main}");`);
  expect(loaded).toEqual(["@exodus/bytes", "@noble/curves", "@noble/hashes", "poseidon-lite"]);
});

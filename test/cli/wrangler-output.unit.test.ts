import { expect, test } from "vitest";
import { deployedRoutes } from "../../cli/deploy/wrangler-output.ts";

const output = (...entries: readonly object[]) =>
  [{ type: "wrangler-session" }, ...entries].map((entry) => `${JSON.stringify(entry)}\n`).join("");

test("a deployment counts only if wrangler reports its version", () => {
  expect(deployedRoutes(output({ type: "deploy", version_id: "one", targets: ["a"] }))).toEqual(["a"]);
  // Depending on the prompt that the user declines, wrangler writes a null version or no entry at all.
  for (const text of [output({ type: "deploy", version_id: null }), output(), ""])
    expect(() => deployedRoutes(text)).toThrow("didn't deploy");
});

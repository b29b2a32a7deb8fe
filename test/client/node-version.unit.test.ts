import { expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { requireSupportedNode } from "../../src/client/node-version.ts";

test.for(["20.19.0", "24.21.0", "26.4.9", "26.9.0", "26.15.0"])("Node %s is told what to install", (node) => {
  expect(() => requireSupportedNode({ node, undici: "7.0.0" })).toThrow(
    `This is Node ${node}, but Troika needs ${manifest.engines.node.slice(2)} or later.`,
  );
});

test.for([
  { node: "26.15.1", undici: "8.0.0" },
  { node: "26.16.0", undici: "8.0.0" },
  { node: "100.0.0", undici: "9.0.0" },
  { node: "24.3.0", bun: "1.3.0" },
  { node: "22.19.0", undici: "" },
])("%o is accepted", (versions) => {
  expect(() => requireSupportedNode(versions)).not.toThrow();
});

import { expect } from "vitest";
import { freeClusterPort } from "../support/cluster-port.ts";
import type { Directory } from "./user.ts";

/** Asserts that the demo of the package installed in `directory` produces a verified proof. */
export async function expectDemo(directory: Directory): Promise<void> {
  expect(await directory.run(`npx troika demo --port ${await freeClusterPort()}`)).toMatch(
    /verified +by the router.*\n.* committed /,
  );
}

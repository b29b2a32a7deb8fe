import { expect } from "vitest";
import { freeClusterPort } from "../support/cluster-port.ts";
import type { Folder } from "./user.ts";

/** Asserts that the demo of the package installed in `folder` produces a verified proof. */
export async function expectDemo(folder: Folder): Promise<void> {
  expect(await folder.run(`npx troika demo --port ${await freeClusterPort()}`)).toMatch(
    /verified +by the router.*\n.* committed /,
  );
}

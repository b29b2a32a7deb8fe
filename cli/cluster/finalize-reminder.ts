/** Reminds an operator who has installed this release that its rules are not in force yet. */
import type { Health } from "../../src/api/cluster.ts";
import { NOT_FINALIZED } from "../../src/api/members.ts";
import { RULES_VERSION } from "../../src/state-machine/rules.ts";
import { print } from "../terminal/output.ts";

/** The installation has succeeded, so a cluster that does not answer this call is no error. */
export async function remindOfFinalizing(asked: Promise<Partial<Health>>): Promise<void> {
  const raft = await asked.then(
    (health) => health.raft,
    () => undefined,
  );
  if (raft !== undefined && (raft.rules ?? 1) < RULES_VERSION) print(`Note: ${NOT_FINALIZED}.`);
}

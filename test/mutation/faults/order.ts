/** Faults in the order of prefetched tasks. The fleet simulator alone must find each. */
import { type Mutation, test } from "../mutation.ts";

const killer = test("test/fleet-simulation/simulation.test.ts", "the fleet of seed %s keeps the invariants");

export const order: readonly Mutation[] = [
  {
    id: "start-never-refused",
    fault: "a prefetched task starts although an urgent one is due",
    file: "src/state-machine/apply/leases.ts",
    before: "consent !== undefined && refusesStart(state, started, consent)",
    after: "false",
    killer,
  },
  {
    id: "prefetch-never-moved",
    fault: "an urgent task waits behind a long proof while other slots take less urgent ones",
    file: "src/state-machine/apply/urgency.ts",
    before: "if (better === undefined) return undefined;",
    after: "return undefined;",
    killer,
  },
];

/**
 * A second replica that applies the leader's log and restarts frequently. A restart rebuilds its in-memory
 * state in a different order, which must not change the outcome of any command.
 */
import { isDeepStrictEqual } from "node:util";
import {
  type Command,
  createStateMachine,
  type EntryPosition,
  type Outcome,
} from "../../src/state-machine/index.ts";
import { createMemoryRecords } from "../support/memory-records.ts";

const RESTART_EVERY = 23;

export class Follower {
  readonly #records = createMemoryRecords();
  #state = createStateMachine({ records: this.#records });

  /** Applies a command, and throws if the outcome differs from the leader's. */
  apply(command: Command, place: EntryPosition, ofLeader: Outcome): void {
    if (place.index % RESTART_EVERY === 0) {
      this.#state.takeChanges();
      this.#state = createStateMachine({ records: this.#records });
    }
    const { outcome } = this.#state.apply(command, place);
    if (!isDeepStrictEqual(outcome, ofLeader))
      throw new Error(`the replicas diverge: ${JSON.stringify({ command, of_leader: ofLeader, outcome })}`);
  }
}

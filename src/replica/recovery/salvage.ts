/**
 * The last resort if no healthy copy of a damaged row exists. With `IGNORE_CHECKSUMS`, a replica serves stale
 * exports, and the token table that guards them. It runs no engine, so altered data can't reach a peer, a
 * pool or a regular backup, and is never rewritten with a valid checksum.
 */
import type { Configuration } from "../../config/configuration.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Leadership, Observe, TokenTable, Unavailable } from "../../protocol/rpc.ts";
import { type LogIndex, replicasOf, votersOf } from "../../raft/index.ts";
import type { Founding } from "../bootstrap.ts";
import { IdlePosition } from "../consensus/idle-position.ts";
import { PendingTokens } from "../events/pending-tokens.ts";
import type { Identity } from "../membership/identity.ts";
import type { Damage } from "../storage/damage.ts";
import type { Store } from "../storage/store.ts";
import { IgnoredRows } from "./ignored-rows.ts";
import { StoredExport } from "./stored-export.ts";
import { storedConfiguration } from "./stored-members.ts";

const GUIDE = "see docs/troubleshooting.md#salvage-damaged-data";

/** Returns the last entry that is known to be committed. */
function lastCommitted(store: Store, founding: Founding): LogIndex {
  // A sole voter has committed everything that it has stored.
  if (votersOf(storedConfiguration(store, founding)).length === 1) return store.log.lastIndex;
  return Math.max(store.hardState().commit, new IdlePosition(store).committed);
}

export class Salvage {
  readonly #configuration: Configuration;
  readonly #log: (text: string) => void;
  readonly #ignored: IgnoredRows;
  #export: StoredExport | undefined;

  constructor(configuration: Configuration, log: (text: string) => void) {
    this.#configuration = configuration;
    this.#log = log;
    this.#ignored = new IgnoredRows(log);
  }

  /** Names a row that is being used despite its checksum. */
  ignore(damage: Damage, body: unknown): void {
    this.#ignored.add(damage, String(body));
  }

  /** The last row that was used despite its checksum. */
  get last(): Damage | undefined {
    return this.#ignored.last;
  }

  get declined(): Unavailable {
    const { summary } = this.#ignored;
    const detail = `IGNORE_CHECKSUMS is on, so this replica serves only \`troika export --stale\`: ${GUIDE}${summary}`;
    return { type: "unavailable", code: "storage-damaged", detail, retry_after_ms: 10_000 };
  }

  /** Responds to a call from the router, or returns undefined if it doesn't need the state. */
  answer(store: Store, identity: Identity, path: string, text: string): object | undefined {
    const { founding, id } = identity;
    const { what }: Partial<Observe> = path === "/observe" ? JSON.parse(text) : {};
    if (founding === undefined || (path !== "/export" && what !== "leadership" && what !== "tokens")) return;
    try {
      const stored = this.#open(store, founding);
      if (what === undefined)
        return this.#ignored.requireAllIn(() => stored.answer(path, text)) ?? this.declined;
      const result =
        what === "tokens" ? tokenTableOf(stored, founding) : leadershipOf(stored, store, founding, id);
      return { type: "answer", applied_index: stored.source.appliedIndex, result };
    } catch (error) {
      if (this.last === undefined) throw error;
      // The router must still authenticate an operator who asks what is wrong, and there is no export to guard.
      if (what !== undefined) return undefined;
      return { ...this.declined, detail: `${this.#ignored.stop(this.last)}: ${GUIDE}` };
    }
  }

  #open(store: Store, founding: Founding): StoredExport {
    if (this.#export !== undefined) return this.#export;
    const through = lastCommitted(store, founding);
    const omitted = store.log.lastIndex - through;
    if (omitted > 0)
      this.#log(
        `storage: exports leave out the last ${omitted} log entries, which may not have been committed`,
      );
    this.#export = new StoredExport(store, this.#configuration, founding, through);
    return this.#export;
  }
}

function tokenTableOf({ source }: StoredExport, { founding_id }: Founding): TokenTable {
  const { tokens } = source.stateMachine;
  return { founding_id, index: tokens.index, records: tokens.all() };
}

/** Gives the router the evidence that it needs in order to trust the token table. */
function leadershipOf({ source }: StoredExport, store: Store, founding: Founding, id: string): Leadership {
  const configuration = storedConfiguration(store, founding);
  const voters = votersOf(configuration);
  const { tokens, members } = source.stateMachine;
  const newest = Math.max(tokens.index, new PendingTokens(store).lastAfter(source.appliedIndex));
  const logged = store.differsAt === undefined ? newest : null;
  return {
    name: nameOf(id),
    term: store.hardState().term,
    leads: false,
    ready: false,
    members: [...new Set(replicasOf(configuration).map(nameOf))],
    members_index: members.changedIndex,
    voters: [...new Set(voters.map(nameOf))],
    tokens: { founding_id: founding.founding_id, index: tokens.index, logged, id, voters },
  };
}

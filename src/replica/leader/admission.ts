/** Which commands are refused before they are appended: they have no effect. */

import type { Configuration } from "../../config/configuration.ts";
import type { Unavailable } from "../../protocol/rpc.ts";
import type { Command, CommandBody } from "../../state-machine/commands.ts";
import { isKnownCommand, type StateMachine } from "../../state-machine/index.ts";
import { allowedRules } from "../../state-machine/rules.ts";
import type { Applier } from "../consensus/apply.ts";
import { type RecordLimits, recordLimits } from "../limits.ts";
import type { Checkpoints } from "../snapshot/checkpoints.ts";
import { BYTES_PER_CHARACTER } from "../storage/record-cache.ts";
import type { Store } from "../storage/store.ts";

/** Any replica may make this check, not only the leader. */
export function unknownVersion(command: Command): Unavailable | undefined {
  if (isKnownCommand(command)) return undefined;
  const detail = `this replica runs an older release than the router, and doesn't support version ${command.v} of ${command.type}: upgrade it`;
  return { type: "unavailable", code: "version-unknown", detail, retry_after_ms: 1000 };
}

/**
 * The command with the newest rules that all replicas know. During a deployment some run older code, and would stop at a
 * command with newer rules.
 *
 * @param known by all replicas, as far as this one has heard
 * @param applied the newest rules of an entry that was applied: a replica that does not know them has stopped already
 * @param founded the rules of the code that founded the group
 */
export function versioned(
  command: Command,
  known: number,
  applied: number,
  founded?: number,
): Command | Unavailable {
  // The leader has just asked every member (`membership/finalize.ts`).
  if (command.type === "adopt-rules") return command;
  const allowed = allowedRules(founded, applied);
  if (command.v > allowed) {
    const detail = `this request needs state machine version ${command.v}, but the cluster stays on version ${allowed} until its upgrade is finalized. Once you no longer need to roll back, run \`troika cluster finalize\``;
    return { type: "unavailable", code: "upgrade-pending", detail, retry_after_ms: 0 };
  }
  const newest = Math.min(known, allowed);
  if (command.v < newest) return { ...command, v: newest };
  if (command.v <= Math.max(known, applied)) return command;
  const detail = `${command.type} needs state machine version ${command.v}, which not all replicas are known to support yet: try again after the deployment`;
  return { type: "unavailable", code: "version-unknown", detail, retry_after_ms: 1000 };
}

/** Memory and storage that the state takes. */
export function usageOf(store: Store, checkpoints: Checkpoints, { queueBytes }: StateMachine): RecordLimits {
  return {
    memory_bytes: store.records.memoryBytes + queueBytes + checkpoints.pendingBytes * BYTES_PER_CHARACTER,
    database_bytes: store.bytesAtCheckpoint,
  };
}

/** Refuses commands of clients while the state or the log is full. */
export class Admission {
  readonly #configuration: Configuration;
  readonly #store: Store;
  readonly #checkpoints: Checkpoints;
  readonly #applier: Applier;
  readonly #limits: RecordLimits;

  constructor(configuration: Configuration, store: Store, checkpoints: Checkpoints, applier: Applier) {
    this.#applier = applier;
    this.#configuration = configuration;
    this.#store = store;
    this.#checkpoints = checkpoints;
    this.#limits = recordLimits(configuration);
  }

  /** Why no command may create anything; undefined if commands may. */
  get stateFull(): string | undefined {
    const { memory_bytes, database_bytes } = usageOf(
      this.#store,
      this.#checkpoints,
      this.#applier.stateMachine,
    );
    const limits = this.#limits;
    if (memory_bytes >= limits.memory_bytes)
      return `open tasks and workers use ${memory_bytes} bytes of memory, and the limit is ${limits.memory_bytes} (MEMORY_MB)`;
    if (database_bytes >= limits.database_bytes)
      return `the database uses ${database_bytes} bytes, and the limit is ${limits.database_bytes} (STORAGE_MB): shorten RETENTION_MS, EVENT_RETENTION or OPERATION_TTL_MS`;
    return undefined;
  }

  /** Why no command of a client may be appended; undefined if commands may. */
  get logFull(): string | undefined {
    const { max_log_entries } = this.#configuration;
    const { entriesSinceCheckpoint: entries } = this.#checkpoints;
    if (entries < max_log_entries) return undefined;
    return `${entries} log entries are waiting for a checkpoint, and the limit is ${max_log_entries}`;
  }

  /** Marks the leader's own command if it must open no tasks. The retry of a graph goes on in such commands. */
  limited(body: CommandBody): CommandBody {
    if (body.type !== "advance-tasks") return body;
    const { max_backlog, max_backlog_bytes } = this.#configuration;
    const { tasks, bytes } = this.#applier.stateMachine.counts.backlog;
    const is_full = tasks > max_backlog || bytes > max_backlog_bytes || this.stateFull !== undefined;
    return is_full ? { ...body, full: true } : body;
  }

  refusal(command: Command, stateMachine: StateMachine): Unavailable | undefined {
    const { max_backlog: tasks, max_backlog_bytes: bytes } = this.#configuration;
    const full = stateMachine.backlogRefusal(command, { tasks, bytes, full: this.stateFull });
    if (full !== undefined) {
      const detail = `${full}; nothing was changed, so try again later`;
      return { type: "unavailable", code: "overloaded", detail, retry_after_ms: 5000 };
    }
    if (this.logFull === undefined) return undefined;
    const detail = `${this.logFull}; nothing was changed`;
    return { type: "unavailable", code: "overloaded", detail, retry_after_ms: 1000 };
  }
}

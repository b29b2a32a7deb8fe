/**
 * Prevents a cluster from having both a second member and files on one host's local disk.
 *
 * The leader checks for files before it appends a new configuration. Conversely, a router checks that there
 * is only one member after its file record is applied or a restored part is stored. A {@link GrowthLock}
 * serializes these checks, along with circuit registration, so whichever operation comes second sees the
 * first and is rejected.
 */
import type { Configuration } from "../../config/configuration.ts";
import { isOnOneHost } from "../../config/file-store.ts";
import { fileStoreOf } from "../../files/index.ts";
import { hasResultFile } from "../../proofs/systems/catalog.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Declined, Propose, ReplicaName } from "../../protocol/rpc.ts";
import type { StateMachine } from "../../state-machine/index.ts";
import type { QueryResults } from "../../state-machine/views.ts";

const STEPS =
  "add S3_URL, S3_ACCESS_KEY_ID and S3_SECRET_ACCESS_KEY to its variables.json, stop it, run `troika hosts move-files` on its directory, and start it again. Use the same settings on the new hosts (docs/one-server.md#grow-to-three-hosts)";

/**
 * The response to a circuit registration that raced with adding a member. When the client retries, the router
 * rejects it with `no-file-store`.
 */
export const HAS_GROWN: Declined = {
  type: "unavailable",
  code: "overloaded",
  detail:
    "this circuit's results are files, which a cluster with several hosts must store in a bucket, but one host has no S3_URL",
  retry_after_ms: 1_000,
};

export class GrowthLock {
  readonly #isNeeded: boolean;
  #last: Promise<unknown> = Promise.resolve();

  constructor({ file_store }: Configuration) {
    this.#isNeeded = isOnOneHost(file_store);
  }

  /**
   * Whether a proposal needs the lock. Registering a circuit whose results are files makes the cluster depend
   * on a local disk (ours or the router's), even though the command references no file.
   */
  guards({ command, disk_host }: Propose): boolean {
    return (
      (this.#isNeeded || disk_host !== undefined) &&
      command.type === "put-circuit" &&
      hasResultFile(command.definition.system as string | undefined)
    );
  }

  /** Runs `work` while holding the lock. No locking is needed unless the file store is a local disk. */
  async hold<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    if (!this.#isNeeded) return work();
    const result = this.#last.then(work);
    this.#last = result.catch(() => undefined);
    return result;
  }
}

/**
 * Returns the name of the cluster's only member, or undefined if the committed or latest configuration has
 * any others.
 *
 * @param newest The members of the latest configuration in the log.
 */
export function soleMember(newest: readonly string[], { members }: StateMachine): ReplicaName | undefined {
  const committed = members.all().flatMap(({ role, replica_id }) => (role === "removed" ? [] : replica_id));
  const [first, ...others] = new Set([...committed, ...newest]);
  return first !== undefined && others.length === 0 ? nameOf(first) : undefined;
}

/**
 * Finds a circuit whose results are files. Without a file store, its tasks could be proved but never
 * completed.
 */
function circuitWithResultFiles(machine: StateMachine, cursor = ""): string | undefined {
  const { items, next_cursor } = machine.query({
    type: "circuits",
    limit: 100,
    cursor,
  }) as QueryResults["circuits"];
  const found = items.find(({ definition }) => hasResultFile(definition?.system as string | undefined));
  return found?.name ?? (next_cursor && circuitWithResultFiles(machine, next_cursor));
}

/**
 * Whether the local disk store contains any objects. Checking the file records isn't enough, because objects
 * can exist without them during a restore or before a sweep. If the disk can't be read, we assume that it has
 * some.
 */
export async function hasUnsharedObjects(configuration: Configuration): Promise<boolean> {
  const store = isOnOneHost(configuration.file_store) ? fileStoreOf(configuration) : undefined;
  return (
    store?.list("files/").then(
      (keys) => keys.length > 0,
      () => true,
    ) ?? false
  );
}

/** Returns an error message if local files prevent the cluster from adding a second member. */
export function growthRefusal(
  { file_store }: Configuration,
  members: readonly string[],
  machine: StateMachine,
  hasObjects: boolean,
): string | undefined {
  if (!isOnOneHost(file_store) || members.length > 1) return undefined;
  if (hasObjects || (machine.files.usage?.files ?? 0) > 0)
    return `the cluster's files are stored on its only host's disk, where other hosts can't read them: ${STEPS}`;
  const circuit = circuitWithResultFiles(machine);
  return (
    circuit && `the results of the circuit ${circuit} are files, but only one host has a file store: ${STEPS}`
  );
}

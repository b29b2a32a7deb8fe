/**
 * Files on one host's disk and a second member exclude each other. The leader looks for files before it appends the new configuration.
 * A router asks for the sole member after the record of its file is applied, or after a restored part is stored. These steps and the
 * registration of circuits take turns in a {@link GrowthLock}. So whichever comes second sees the first, and is refused.
 */
import type { Configuration } from "../../config/configuration.ts";
import { isOnOneHost } from "../../config/file-store.ts";
import { fileStoreOf } from "../../files/index.ts";
import { hasResultFile } from "../../proofs/systems/catalog.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Declined, Propose, ReplicaName } from "../../protocol/rpc.ts";
import type { StateMachine } from "../../state-machine/index.ts";
import type { QueryAnswers } from "../../state-machine/views.ts";

const STEPS =
  "add S3_URL, S3_ACCESS_KEY_ID and S3_SECRET_ACCESS_KEY to its variables.json, stop it, run `troika hosts move-files` on its directory, and start it again. Use the same settings on the new hosts (docs/one-server.md#grow-to-three-hosts)";

/** The client repeats its request, and the router then refuses it with `no-file-store`. */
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

  /** Whether the command makes the cluster depend on the disk of this host or of the router's, although it names no file. */
  guards({ command, disk_host }: Propose): boolean {
    return (
      (this.#isNeeded || disk_host !== undefined) &&
      command.type === "put-circuit" &&
      hasResultFile(command.definition.system as string | undefined)
    );
  }

  /** Runs `work` when all earlier work has ended. With any other store than the disk, it runs at once. */
  async hold<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    if (!this.#isNeeded) return work();
    const result = this.#last.then(work);
    this.#last = result.catch(() => undefined);
    return result;
  }
}

/**
 * Returns the only member if neither the committed configuration nor the newest one has another.
 * @param newest the members of the newest configuration in the log
 */
export function soleMember(newest: readonly string[], { members }: StateMachine): ReplicaName | undefined {
  const committed = members.all().flatMap(({ role, replica_id }) => (role === "removed" ? [] : replica_id));
  const [first, ...others] = new Set([...committed, ...newest]);
  return first !== undefined && others.length === 0 ? nameOf(first) : undefined;
}

/** The tasks of such a circuit could be proved but not completed without a store. */
function circuitWithResultFiles(machine: StateMachine, cursor = ""): string | undefined {
  const { items, next_cursor } = machine.query({
    type: "circuits",
    limit: 100,
    cursor,
  }) as QueryAnswers["circuits"];
  const found = items.find(({ definition }) => hasResultFile(definition?.system as string | undefined));
  return found?.name ?? (next_cursor && circuitWithResultFiles(machine, next_cursor));
}

/** A restore stores objects before their records, and a sweep deletes them afterwards. A disk that fails may have objects too. */
export async function hasUnsharedObjects(configuration: Configuration): Promise<boolean> {
  const store = isOnOneHost(configuration.file_store) ? fileStoreOf(configuration) : undefined;
  return (
    store?.list("files/").then(
      (keys) => keys.length > 0,
      () => true,
    ) ?? false
  );
}

/** Says why the cluster cannot get a second member, or returns undefined if it can. */
export function growthRefusal(
  { file_store }: Configuration,
  members: readonly string[],
  machine: StateMachine,
  has_objects: boolean,
): string | undefined {
  if (!isOnOneHost(file_store) || members.length > 1) return undefined;
  if (has_objects || (machine.files.usage?.files ?? 0) > 0)
    return `the cluster's files are stored on its only host's disk, where other hosts can't read them: ${STEPS}`;
  const circuit = circuitWithResultFiles(machine);
  return (
    circuit && `the results of the circuit ${circuit} are files, but only one host has a file store: ${STEPS}`
  );
}

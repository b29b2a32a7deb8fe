/**
 * Opens a replica's storage, and chooses what happens if it is damaged. Damaged records are replaced with a
 * peer's copy (recovery/offline-repair.ts). Any other damage makes the storage unusable
 * (unusable-replica.ts).
 */
import type { Configuration } from "../config/configuration.ts";
import type { Unavailable } from "../protocol/rpc.ts";
import type { Founding } from "./bootstrap.ts";
import type { Identity } from "./membership/identity.ts";
import { OfflineRepair, type OfflineRepairOptions } from "./recovery/offline-repair.ts";
import { Salvage } from "./recovery/salvage.ts";
import { Damage, isRecordDamage } from "./storage/damage.ts";
import { FailureRecord } from "./storage/failure-record.ts";
import { Store } from "./storage/store.ts";
import { UnusableReplica } from "./unusable-replica.ts";

export interface ReplicaStorageOptions
  extends Pick<OfflineRepairOptions, "transport" | "silenced" | "repaired" | "removed" | "failed"> {
  readonly storage: DurableObjectStorage;
  readonly configuration: Configuration;
  readonly objectId: string;
  /** The replica's name, for when it can't be read from storage. */
  readonly name: string;
  readonly log: (text: string, level: "info" | "warn" | "error") => void;
  /** Returns the replica's identity, and creates it with this incarnation if the storage is empty. */
  readonly identity: (incarnation?: string) => Identity;
  /** Called whenever the storage has been opened. Anything loaded from an earlier store is now invalid. */
  readonly opened: (store: Store) => void;
  /** Called when a replica that is still running finds a damaged record. */
  readonly damaged: () => void;
}

/**
 * The damage that has made each object's storage unusable. It must outlast the instance, because the platform
 * discards an instance that meets corruption during a write, and the next one would start as if nothing had
 * happened. An isolate has one configuration, so a restart or a deployment checks the storage again.
 */
const verdicts = new WeakMap<Configuration, Map<string, Damage>>();

export class ReplicaStorage {
  /** Set if `IGNORE_CHECKSUMS` is on. */
  readonly salvage: Salvage | undefined;
  repair: OfflineRepair | undefined;
  /** Set if there is no {@link store}. */
  unusable: UnusableReplica | undefined;
  readonly #options: ReplicaStorageOptions;
  readonly #verdicts: Map<string, Damage>;
  #opened: { readonly store: Store; readonly failures: FailureRecord } | undefined;

  /** The caller must then call {@link open}. */
  constructor(options: ReplicaStorageOptions) {
    const { configuration, log } = options;
    this.#options = options;
    this.#verdicts = verdicts.get(configuration) ?? new Map();
    verdicts.set(configuration, this.#verdicts);
    if (configuration.ignore_checksums)
      this.salvage = new Salvage(configuration, (text) => log(text, "warn"));
  }

  get isOpen(): boolean {
    return this.#opened !== undefined;
  }

  get store(): Store {
    return this.#current.store;
  }

  get failures(): FailureRecord {
    return this.#current.failures;
  }

  get #current(): { readonly store: Store; readonly failures: FailureRecord } {
    if (this.#opened === undefined)
      throw new Error(this.unusable?.declined.detail ?? "the storage is not open");
    return this.#opened;
  }

  /** The error to return if the engine must not run on this storage. */
  get declined(): Unavailable | undefined {
    return (this.unusable ?? this.salvage ?? this.repair ?? this.failures).declined;
  }

  /** Opens the storage from scratch. */
  open(): void {
    const { storage, configuration, objectId, log, opened, failed, damaged } = this.#options;
    const { salvage } = this;
    const isReopening = this.isOpen || this.unusable !== undefined;
    this.#close();
    try {
      const { host_damage } = configuration;
      if (host_damage !== undefined) throw new Damage("database", `SQLite reports: ${host_damage}`);
      const verdict = this.#verdicts.get(objectId);
      if (verdict !== undefined) throw verdict;
      const store: Store = new Store(storage, {
        failed: (error) => store === this.#opened?.store && failed(error),
        damaged: ({ logged }) => {
          if (store !== this.#opened?.store || this.repair !== undefined) return;
          log(`storage: damaged: ${logged}`, "error");
          damaged();
        },
        ignoreDamage: salvage && ((damage, body) => salvage.ignore(damage, body)),
      });
      this.#opened = { store, failures: new FailureRecord(store, () => Date.now()) };
      opened(store);
    } catch (error) {
      // A row whose checksum was ignored may be unreadable.
      const damage = error instanceof Damage ? error : salvage?.last;
      if (damage === undefined) {
        // Nothing would open the storage again, so this instance has to make way for a new one.
        if (isReopening && !this.isOpen) failed(error);
        throw error;
      }
      this.#giveUp(damage);
    }
  }

  #close(): void {
    this.repair?.close();
    this.repair = undefined;
    this.unusable = undefined;
    this.#opened?.store.close();
    this.#opened = undefined;
  }

  /** Responds to damage that has stopped the engine, or has kept it from starting. */
  recoverFrom(damage: Damage): void {
    try {
      if (isRecordDamage(damage)) this.#repairOffline(damage);
      else this.#giveUp(damage);
    } catch (error) {
      if (!(error instanceof Damage)) throw error;
      this.#giveUp(error);
    }
  }

  #repairOffline(damage: Damage): void {
    const { storage, configuration, identity, log, repaired } = this.#options;
    // A transaction may have failed halfway through changing what the old store has in memory.
    this.open();
    if (!this.isOpen) return;
    const { store } = this;
    const { id, founding } = identity();
    if (founding === undefined) return;
    if (store.damage.found(damage)) store.damage.save();
    log(`storage: damaged: ${damage.logged}`, "error");
    this.repair = new OfflineRepair({
      ...this.#options,
      id,
      founding,
      store,
      capacity: configuration.storageCapacity,
      detail: damage.message,
      sync: () => storage.sync(),
      log: (text) => log(text, "info"),
      repaired: () => {
        log("storage: repaired with another replica's copy; starting again", "warn");
        this.open();
        repaired();
      },
    });
    log(`storage: ${this.repair.declined.detail}`, "error");
  }

  #giveUp(damage: Damage): void {
    const { storage, configuration, objectId, name, identity, log } = this.#options;
    const rejoin = async (incarnation: string, founding: Founding): Promise<void> => {
      await storage.deleteAll();
      this.#verdicts.delete(objectId);
      this.open();
      identity(incarnation).join(founding);
    };
    this.#close();
    this.#verdicts.set(objectId, damage);
    this.unusable = new UnusableReplica({
      name,
      configuration,
      damage,
      log: (text) => log(text, "error"),
      // If workerd can't use the database, we are running on temporary storage, which must not join.
      rejoin: configuration.host_damage === undefined ? rejoin : undefined,
    });
  }
}

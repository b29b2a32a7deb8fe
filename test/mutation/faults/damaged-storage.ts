/** Faults in the safeguards against damaged and failing storage. */
import { type Mutation, test } from "../mutation.ts";

const SIMULATION = test(
  "test/replica/simulation.system.test.ts",
  "replicas keep every invariant in seeds %s",
);
const damaged = (title: string) => test("test/replica/damaged-storage.test.ts", title);
const TABLE = "src/replica/storage/table.ts";
const ERRORS = "src/replica/storage/storage-errors.ts";
const OFFLINE = "src/replica/recovery/offline-repair.ts";

export const damagedStorage: readonly Mutation[] = [
  {
    id: "body-not-verified",
    fault: "clients and peers receive altered rows",
    file: TABLE,
    before: "if (head === head_checksum && isBodyIntact) return;",
    after: "if (head === head_checksum) return;",
    killer: SIMULATION,
  },
  {
    id: "head-not-verified",
    fault: "a damaged position in the log makes a replica forget entries",
    file: TABLE,
    before: "for (const row of rows) this.#verify(row, false);",
    after: "",
    killer: SIMULATION,
  },
  {
    id: "checksum-goes-stale",
    fault: "updating a record raises a false alarm",
    file: TABLE,
    before: "const changes = contents.map(",
    after: 'const changes = ["body"].map(',
    killer: SIMULATION,
  },
  {
    id: "checksums-before-finalizing",
    fault: "a rollback to 0.10.0 fails",
    file: "src/replica/engine.ts",
    before: "this.stateMachine.rules < RULE.checksums",
    after: "this.stateMachine.rules < RULE.checksums - 1",
    killer: SIMULATION,
  },
  {
    id: "checksums-required-too-early",
    fault: "a restart while checksums are being added raises a false alarm",
    file: "src/replica/storage/store.ts",
    before: 'if (keys.includes("adding_checksums")) database.checksums = "some";',
    after: "",
    killer: SIMULATION,
  },
  {
    id: "damage-not-repaired",
    fault: "a running replica never replaces its damaged records",
    file: "src/replica/membership/state-agreement.ts",
    before: "store.differsAt !== undefined || store.damage.current !== undefined;",
    after: "store.differsAt !== undefined;",
    killer: SIMULATION,
  },
  {
    id: "no-offline-repair",
    fault: "a replica that can't load its state stays down",
    file: OFFLINE,
    before: "isNeeded: () => !this.#isClosed,",
    after: "isNeeded: () => false,",
    killer: SIMULATION,
  },
  {
    id: "storage-error-skips-entry",
    fault: "a replica skips an entry that meets a storage error, and diverges",
    file: "src/replica/storage/tracked-records.ts",
    before: "    this.#errors = database.errors;",
    after:
      "    this.#errors = database.errors;\n    database.errors.includes = () => false;\n    database.errors.throwIfFatal = () => {};",
    killer: SIMULATION,
  },
  {
    id: "hidden-storage-error",
    fault: "a failed read during a pull drops a task from the leader's queue",
    file: ERRORS,
    before: 'this.#scope === "event" || (isWrite',
    after: "(isWrite",
    killer: SIMULATION,
  },
  {
    id: "failed-write-ignored",
    fault: "erased inputs remain in an export's overflow",
    file: ERRORS,
    before: ' || (isWrite && this.#scope === "query")',
    after: "",
    killer: SIMULATION,
  },
  {
    id: "failed-export-stays-open",
    fault: "an export that fails to start keeps erased inputs",
    file: "src/state-machine/queries/export.ts",
    before: "    state.release(snapshot);\n    throw error;",
    after: "    throw error;",
    killer: SIMULATION,
  },
  {
    id: "repair-discards-log",
    fault: "an offline repair loses acknowledged entries",
    file: OFFLINE,
    before: "if (store.log.termAt(index) === term) store.replaceTables(snapshot);",
    after: "if (false) store.replaceTables(snapshot);",
    killer: damaged("keeps its identity, its vote, and entries that its source doesn't have"),
  },
  {
    id: "repair-keeps-old-term",
    fault: "a replica can't start after copying tables from a later term",
    file: OFFLINE,
    before: "current.term < term ?",
    after: "false ?",
    killer: damaged("installs a copy from a later term than its log"),
  },
  {
    id: "corruption-fails-one-request",
    fault: "a replica keeps voting after SQLite has reported corruption",
    file: ERRORS,
    before: 'mayHaveChanged || (error instanceof Damage && error.part !== "records");',
    after: "mayHaveChanged;",
    killer: damaged("stops after %s, and checks again after a restart"),
  },
  {
    id: "import-without-reserve",
    fault: "a full cluster's backup can't be restored",
    file: "src/replica/leader/admission.ts",
    before: 'command.type === "import-line" ? this.#importFull : this.stateFull',
    after: "this.stateFull",
    killer: test("test/replica/full-import.test.ts", "a cluster that has reached %s can be restored"),
  },
  {
    id: "deleted-record-returns",
    fault: "what was deleted is there again after a restart",
    file: "src/replica/storage/record-cache.ts",
    before: "if (!this.#tables.get(table)?.has(key)) segments.add(table, key, DELETED);",
    after: "if (this.#tables.get(table)?.has(key)) segments.add(table, key, DELETED);",
    killer: SIMULATION,
  },
];

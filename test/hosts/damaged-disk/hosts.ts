/**
 * Three hosts under the supervisor of `troika serve`, which can be reset to the same databases before each
 * case.
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { readSettings } from "../../../cli/host-settings/settings.ts";
import { initHosts } from "../../../cli/hosts/init.ts";
import { startHost } from "../../../cli/server/host-process.ts";
import type { Supervisor } from "../../../cli/system/supervisor.ts";
import { type Client, createClient } from "../../../src/client/index.ts";
import { removeOnExit } from "../../support/children.ts";
import { REPLICAS } from "../../support/cluster-controller.ts";
import { buildHostWorker } from "../../support/hosts.ts";
import { machineOf } from "../../support/machines.ts";
import { freePort } from "../../support/ports.ts";
import { PRODUCT_TIMING } from "../../support/timing.ts";

/** A short log, so that a host that misses a few writes needs a snapshot. */
export const CHECKPOINT_ENTRIES = 20;
const VARIABLES = {
  ...PRODUCT_TIMING,
  BENCH: "on",
  CHECKPOINT_ENTRIES: `${CHECKPOINT_ENTRIES}`,
  MAX_BATCH_ENTRIES: "10",
  LOG_TAIL_ENTRIES: "0",
};

export class SupervisedHost {
  readonly name: string;
  readonly url: string;
  readonly client: Client;
  /** Everything that the host has printed since the last reset. */
  output = "";
  /** Earlier versions of the database file. */
  readonly olderCopies: Buffer[] = [];
  readonly #directory: string;
  readonly #wasm: readonly string[];
  #supervisor: Supervisor | undefined;

  constructor(name: string, directory: string, port: number, wasm: readonly string[]) {
    this.name = name;
    this.url = `http://127.0.0.1:${port}`;
    this.client = createClient({ url: this.url, retry_for_ms: 30_000 });
    this.#directory = directory;
    this.#wasm = wasm;
  }

  start(): void {
    const directory = this.#directory;
    const print = (text: unknown): void => {
      this.output += text;
    };
    this.#supervisor = startHost({
      directory,
      settings: { ...readSettings(directory), public: this.url },
      worker: join(directory, "run"),
      wasm: this.#wasm,
      variables: VARIABLES,
      grace_ms: 0,
      attach: ({ stdout, stderr }) => void [stdout.on("data", print), stderr.on("data", print)],
      say: (line) => print(`${line}\n`),
    });
  }

  /** Kills the host, so that it leaves its write-ahead log behind. */
  async stop(): Promise<void> {
    this.#supervisor?.kill();
    await this.#supervisor?.end();
  }

  /** The replica's database file. */
  get database(): string {
    const storage = join(this.#directory, "storage");
    const files = readdirSync(storage, { recursive: true, encoding: "utf8" });
    return join(storage, files.find((file) => /[0-9a-f]{64}\.sqlite$/.test(file)) ?? "");
  }

  /** Moves the write-ahead log into the database file, as SQLite does from time to time. */
  mergeWal(): void {
    const database = new DatabaseSync(this.database);
    database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    database.close();
  }

  /** Adds the database of this stopped host to {@link olderCopies}. */
  keepCopy(): void {
    this.mergeWal();
    this.olderCopies.push(readFileSync(this.database));
  }

  /** Lists the stored rows of this stopped host that no case changes, with their bodies. */
  lastingRows(): readonly string[] {
    const database = new DatabaseSync(this.database);
    try {
      const query = "SELECT body ->> 'generation' AS generation FROM state WHERE key = 'checkpoint'";
      const { generation } = database.prepare(query).get() ?? {};
      return ["tasks", "content", "ended", "numbered_operations", "operation_order"].flatMap((kind) =>
        database
          .prepare(`SELECT body FROM ${kind}_${generation}`)
          .all()
          .map(({ body }) => `${kind} ${body}`),
      );
    } finally {
      database.close();
    }
  }

  save(): void {
    cpSync(join(this.#directory, "storage"), join(this.#directory, "saved"), { recursive: true });
  }

  eraseStorage(): void {
    rmSync(join(this.#directory, "storage"), { recursive: true });
  }

  /** Restores the saved storage. That is safe only if all hosts do it together. */
  reset(): void {
    this.eraseStorage();
    cpSync(join(this.#directory, "saved"), join(this.#directory, "storage"), { recursive: true });
    this.output = "";
  }
}

export async function createHosts(): Promise<readonly SupervisedHost[]> {
  const root = removeOnExit(mkdtempSync(join(tmpdir(), "troika-damage-")));
  const peers: Record<string, string> = {};
  for (const name of REPLICAS) peers[name] = `http://127.0.0.1:${await freePort()}`;
  const directory = join(root, "hosts");
  await initHosts({ directory, cluster_id: "damage", peers, publicPort: 1, variables: undefined });
  const hosts: SupervisedHost[] = [];
  for (const name of REPLICAS) {
    const machine = machineOf(root, name);
    const { wasm } = await buildHostWorker(join(machine, "run"));
    hosts.push(new SupervisedHost(name, machine, await freePort(), wasm));
  }
  return hosts;
}

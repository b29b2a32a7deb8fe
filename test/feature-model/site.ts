/** The cluster under test: three replicas on workerd and a bucket, which can be killed and restored. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { type Client, createClient } from "../../src/client/index.ts";
import { removeOnExit } from "../support/children.ts";
import { eventually } from "../support/eventually.ts";
import { type MemoryBucket, startMemoryBucket } from "../support/memory-bucket.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";

const CLI = fileURLToPath(new URL("../../cli/troika.js", import.meta.url));
export const RETRY_FOR_MS = 90_000;

const VARIABLES = {
  TENANTS: "separate",
  INPUT_RETENTION: "until-proved",
  // The workers send no heartbeats.
  LEASE_MS: "3600000",
  TROIKA_TOKENS: JSON.stringify([tokenEntryOf("root", "operator"), tokenEntryOf("gpu", "prover")]),
};

export type RestoreTarget = "the old bucket" | "an empty bucket";

const fileIdOf = (key: string): string | undefined => /(?:^|\/)files\/([^/]+)\//.exec(key)?.[1];

export class Site {
  readonly #backup = removeOnExit(mkdtempSync(join(tmpdir(), "troika-model-")));
  #bucket: MemoryBucket;
  #workerd: Workerd;
  #stoppedReplica: string | undefined;

  private constructor(bucket: MemoryBucket, workerd: Workerd) {
    this.#bucket = bucket;
    this.#workerd = workerd;
  }

  static async start(): Promise<Site> {
    const bucket = await startMemoryBucket();
    return new Site(bucket, await startWorkerd({ ...VARIABLES, ...bucket.variables }));
  }

  /** The cluster's address, which changes with a restore. */
  get url(): string {
    return this.#workerd.url;
  }

  get operator(): Client {
    return createClient({ url: this.url, token: "root", retry_for_ms: RETRY_FOR_MS });
  }

  get prover(): Client {
    return createClient({ url: this.url, token: "gpu", retry_for_ms: RETRY_FOR_MS });
  }

  /** Returns the IDs of the files that have any object in the bucket. */
  filesInBucket(): Set<string> {
    return new Set([...this.#bucket.objects.keys()].flatMap((key) => fileIdOf(key) ?? []));
  }

  /** Returns the keys of the bucket's objects that contain `text`. */
  searchBucket(text: string): readonly string[] {
    return [...this.#bucket.objects].filter(([, bytes]) => bytes.includes(text)).map(([key]) => key);
  }

  async ready(): Promise<void> {
    await eventually("the cluster is ready", () => this.operator.ready(), RETRY_FOR_MS);
  }

  async stopLeader(): Promise<void> {
    const leader = async () => (await this.operator.status()).current_leader ?? undefined;
    this.#stoppedReplica = await eventually("there is a leader", leader);
    await this.operator.fault(this.#stoppedReplica, "stop");
    await this.ready();
  }

  async startStoppedReplica(): Promise<void> {
    if (this.#stoppedReplica !== undefined) await this.operator.fault(this.#stoppedReplica, "start");
  }

  /** Kills the router and all replicas, and restarts them with the same storage. */
  async crash(): Promise<void> {
    await this.#workerd.kill();
    await this.#workerd.start();
    await this.ready();
  }

  async backUp(): Promise<void> {
    await this.#troika("backup");
  }

  /**
   * Replaces the cluster with one that is restored from the backup. If it reuses the old bucket, we first
   * delete the files that the export doesn't list, as the manual says.
   */
  async restore(into: RestoreTarget): Promise<void> {
    await this.#workerd.close();
    if (into === "an empty bucket") {
      this.#bucket.close();
      this.#bucket = await startMemoryBucket();
    }
    const lines = readFileSync(join(this.#backup, "backup.jsonl"), "utf8").trim().split("\n");
    const files = lines.map((line) => JSON.parse(line)).filter(({ type }) => type === "file");
    const listed = new Set(files.map(({ record }) => record.file_id));
    const objects = this.#bucket.objects as Map<string, Buffer>;
    for (const key of objects.keys()) {
      const fileId = fileIdOf(key);
      if (fileId !== undefined && !listed.has(fileId)) objects.delete(key);
    }
    this.#workerd = await startWorkerd({ ...VARIABLES, ...this.#bucket.variables });
    await this.ready();
    await this.#troika("import", "--reuse-bucket");
  }

  async close(): Promise<void> {
    await this.#workerd.close();
    this.#bucket.close();
    rmSync(this.#backup, { recursive: true });
  }

  async #troika(command: "backup" | "import", ...flags: readonly string[]): Promise<void> {
    const env = { ...process.env, TROIKA_TOKEN: "root" };
    await promisify(execFile)(process.execPath, [CLI, command, this.#backup, "--url", this.url, ...flags], {
      env,
    });
  }
}

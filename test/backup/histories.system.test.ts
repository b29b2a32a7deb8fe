/**
 * Runs random sequences of submissions, deletions, backups, kills, full disks, incomplete copies and
 * restores, on real hosts and a small disk. `FROM` and `TO` set the range of seeds, and `STEPS` sets the
 * length of each sequence. A seed determines the steps, but not the exact moment of a kill.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, readdirSync, rmSync, statSync, truncateSync, watch } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { LAUNCHER } from "../../process/installation.ts";
import type { StoredFile } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { initHost, type RunningHost, runHost } from "../files/one-host.ts";
import { hashOfStored } from "../files/support.ts";
import { type Random, seeded } from "../proofs/random.ts";
import { killOnExit } from "../support/children.ts";
import { fillUp, smallDisk } from "./small-disk.ts";
import {
  addWork,
  at,
  backupsIn,
  copyOf,
  deleteWork,
  exportIn,
  intactFilesIn,
  newDirectory,
  proveNext,
  type Work,
} from "./support.ts";

const { FROM = "1", TO = FROM, STEPS = "20" } = process.env;
const seeds = Array.from({ length: Number(TO) - Number(FROM) + 1 }, (_, nth) => Number(FROM) + nth);

type Task = Work & { readonly result?: StoredFile };

const idOf = (backup: string): string => JSON.parse(exportIn(backup).split("\n")[0] ?? "").export_id;

class History {
  readonly #random: Random;
  readonly #dir: string;
  #host!: RunningHost;
  #directory = "";
  #tasks: readonly Task[] = [];
  #count = 0;
  #day = 0;
  /**
   * The tasks that each export must contain, by export ID. `#named` collects the warnings about missing
   * files.
   */
  readonly #saved = new Map<string, readonly Task[]>();
  #named = "";
  /** The exports whose data the cluster has lost. */
  readonly #irreplaceable = new Set<string>();

  constructor(seed: number, directory: string) {
    this.#random = seeded(seed);
    this.#dir = directory;
  }

  #pick<Item>(items: readonly Item[]): Item | undefined {
    return items[this.#random.below(Math.max(1, items.length))];
  }

  async newHost(): Promise<void> {
    await this.#host?.kill();
    this.#directory = (await initHost()).directory;
    this.#host = await runHost(this.#directory);
  }

  async work(): Promise<void> {
    const { client } = this.#host;
    const work = await addWork(client, `input ${this.#count++}`, this.#pick([100, 40_000, 300_000]));
    this.#tasks = [...this.#tasks, work];
    if (this.#random.below(2) === 0) return;
    const { task_id, result } = await proveNext(client, `result ${this.#count++}`);
    this.#tasks = this.#tasks.map((task) => (task.task_id === task_id ? { ...task, result } : task));
  }

  async deletion(): Promise<void> {
    const task = this.#pick(this.#tasks);
    if (task !== undefined) await deleteWork(this.#host.client, task);
    this.#tasks = this.#tasks.filter((other) => other !== task);
  }

  async lostFile(): Promise<void> {
    await this.work();
    rmSync(join(this.#directory, "store/files", this.#tasks.at(-1)?.file_id ?? "none"), {
      recursive: true,
      force: true,
    });
    await this.backup();
  }

  async backup(): Promise<void> {
    this.#day += this.#random.below(2);
    const { errors } = await at(Date.now() + this.#day * 86_400_000, () =>
      troika("backup", this.#dir, "--keep", "3", "--url", this.#host.url),
    );
    this.#named += errors;
    expect(this.#saved.has(idOf(this.#dir))).toBe(false);
    this.#saved.set(idOf(this.#dir), this.#tasks);
    await troika("backup", "--verify", this.#dir);
  }

  /** Runs a command, and kills it after a random number of changes in the `watched` directory. */
  async #killed(watched: string, ...args: readonly string[]): Promise<void> {
    const child = killOnExit(
      spawn(process.execPath, [...LAUNCHER, ...args, "--url", this.#host.url], { stdio: "ignore" }),
    );
    let changes = this.#random.below(10);
    const watcher = watch(watched, () => changes-- === 0 && child.kill("SIGKILL"));
    await once(child, "exit");
    watcher.close();
  }

  async killedBackup(): Promise<void> {
    await this.work();
    await this.#killed(this.#dir, "backup", this.#dir);
    if (!this.#saved.has(idOf(this.#dir))) this.#saved.set(idOf(this.#dir), this.#tasks);
  }

  async fullDisk(): Promise<void> {
    await this.work();
    const filler = join(this.#dir, "filler");
    fillUp(filler, this.#pick([0, 30_000, 200_000]));
    await this.backup().catch((error: Error) => expect(error.message).toContain("not enough disk space"));
    rmSync(filler);
  }

  /** Returns a copy of the backup in which up to two random entries are deleted or truncated. */
  #cutCopy(backup: string): string {
    const copy = copyOf(backup);
    const entries = readdirSync(copy, { recursive: true, encoding: "utf8" }).filter((name) =>
      /^(files|backup\.)/.test(name),
    );
    for (const path of [1, 2]
      .map(() => join(copy, this.#pick(entries) ?? ""))
      .filter((path, at, all) => existsSync(path) && all.indexOf(path) === at))
      if (this.#random.below(2) === 0 || !statSync(path, { throwIfNoEntry: false })?.isFile())
        rmSync(path, { recursive: true, force: true });
      else truncateSync(path, statSync(path).size >> 1);
    return copy;
  }

  async #expectReadable(named: string): Promise<void> {
    const { client } = this.#host;
    const { items } = await client.tasks.list();
    expect(items.map(({ task_id }) => task_id).sort()).toEqual(
      this.#tasks.map(({ task_id }) => task_id).sort(),
    );
    for (const { task_id, result } of this.#tasks)
      if (result)
        expect(await client.tasks.get(task_id)).toMatchObject({
          status: "completed",
          proof: { sha256: result.sha256 },
        });
    for (const { file_id, sha256 } of this.#needed(this.#tasks))
      if (!named.includes(`is missing file ${file_id}`))
        expect(await hashOfStored(client, file_id)).toBe(sha256);
  }

  /**
   * Returns the file that each task still needs. For a proved task that is the result, because the host
   * erases the input.
   */
  #needed(tasks: readonly Task[]): readonly StoredFile[] {
    return tasks.map((task) => task.result ?? task);
  }

  async restore(): Promise<void> {
    const backup = this.#pick(backupsIn(this.#dir)) ?? "";
    if (idOf(backup) === idOf(this.#dir)) this.#irreplaceable.delete(idOf(backup));
    else this.#irreplaceable.add(idOf(this.#dir));
    this.#tasks = this.#saved.get(idOf(backup)) ?? [];
    await this.newHost();
    const importing = (from: string) => troika("import", from, "--url", this.#host.url);
    const cut = await importing(this.#cutCopy(backup)).catch(() => undefined);
    if (cut !== undefined) await this.#expectReadable(cut.errors);
    else expect((await this.#host.client.tasks.list()).items).toEqual([]);
    if (this.#random.below(2) === 0)
      await this.#killed(join(this.#directory, "store/.partial"), "import", backup);
    await this.#expectReadable((await importing(backup)).errors);
    await this.backup();
  }

  async setBack(): Promise<void> {
    const [snapshot, tasks] = [newDirectory(), this.#tasks];
    await this.#host.kill();
    cpSync(this.#directory, snapshot, { recursive: true });
    this.#host = await runHost(this.#directory);
    await this.work();
    await this.backup();
    this.#irreplaceable.add(idOf(this.#dir));
    await this.#host.kill();
    rmSync(this.#directory, { recursive: true });
    cpSync(snapshot, this.#directory, { recursive: true });
    this.#host = await runHost(this.#directory);
    this.#tasks = tasks;
  }

  check(): void {
    const backups = backupsIn(this.#dir);
    expect(backups.map(idOf)).toEqual(expect.arrayContaining([...this.#irreplaceable]));
    for (const backup of backups) {
      const [tasks = [], text, intact] = [
        this.#saved.get(idOf(backup)),
        exportIn(backup),
        intactFilesIn(backup),
      ];
      for (const { task_id } of tasks) expect(text).toContain(`"task_id":"${task_id}"`);
      for (const { file_id } of this.#needed(tasks))
        if (!this.#named.includes(`is missing file ${file_id}`)) expect(intact, backup).toContain(file_id);
    }
  }
}

const STEP_NAMES = [
  "work",
  "work",
  "deletion",
  "deletion",
  "backup",
  "backup",
  "backup",
  "lostFile",
  "killedBackup",
  "fullDisk",
  "restore",
  "setBack",
] as const;

test.for(seeds)(
  "history %i: every backup contains all its tasks, proofs and files, except those reported as missing",
  { timeout: 600_000 },
  async (seed, context) => {
    const [history, random] = [new History(seed, smallDisk(context, 64e6)), seeded(-seed)];
    await history.newHost();
    const drawn = Array.from(
      { length: Number(STEPS) },
      () => STEP_NAMES[random.below(STEP_NAMES.length)] ?? "work",
    );
    const steps = ["backup", ...drawn, "backup", "restore"] as const;
    for (const [nth, step] of steps.entries())
      try {
        await history[step]();
        history.check();
      } catch (cause) {
        throw new Error(`step ${nth} of ${steps.join(" ")}`, { cause });
      }
  },
);

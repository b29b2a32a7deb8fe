/**
 * Random operator actions for a cluster whose host directories are written and copied by hand. Only one host
 * loses its storage at a time, so a quorum always has the data.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type History, type HistoryContext, pickVictim, type Step } from "./history.ts";
import { Operator } from "./operator.ts";

const NAMES = [1, 2, 3, 4, 5].map((nth) => `coordinator-${nth}`);

export class ManualHistory implements History {
  members: readonly string[];
  readonly operator: Operator;
  readonly #setting: HistoryContext;
  /** Each host's original directory, and the number of address changes before it was saved. */
  readonly #old = new Map<string, { readonly use: (name: string) => void; readonly moves: number }>();
  #moves = 0;

  private constructor(operator: Operator, setting: HistoryContext, members: readonly string[]) {
    this.operator = operator;
    this.#setting = setting;
    this.members = members;
    this.#keepDirectories();
  }

  static async begin(setting: HistoryContext): Promise<History> {
    const { context, worker, random, bucket } = setting;
    const founders = NAMES.slice(0, random.chance(0.75) ? 1 : 3);
    return new ManualHistory(await Operator.found(context, worker, founders, bucket), setting, founders);
  }

  steps(): readonly [Step, ...Step[]] {
    const { grow, shrink, changeAddresses, rotateToken, replace, loseStorage, startFromOldDirectory } = this;
    const hosts = this.members.length;
    if (hosts === 1) return [grow, grow, grow, grow, changeAddresses, rotateToken];
    const losses = [replace, loseStorage, startFromOldDirectory, startFromOldDirectory];
    return [hosts < NAMES.length ? grow : shrink, shrink, changeAddresses, rotateToken, ...losses];
  }

  #keepDirectories(): void {
    const operator = this.operator;
    for (const name of this.members.filter((member) => !this.#old.has(member)))
      this.#old.set(name, { use: operator.save(join(operator.root, "hosts", name)), moves: this.#moves });
  }

  async grow(): Promise<void> {
    const added = NAMES.filter((name) => !this.members.includes(name)).slice(0, 2);
    await this.operator.grow(this.members, added);
    this.members = [...this.members, ...added];
    this.#keepDirectories();
  }

  async shrink(): Promise<void> {
    const operator = this.operator;
    for (let removed = 0; removed < 2; removed++) {
      const [name, others] = pickVictim(this.#setting, this.members);
      await operator.cluster(this.members, "remove", name);
      await operator.retire(name);
      rmSync(join(operator.root, "hosts", name), { recursive: true });
      this.members = others;
    }
    if (this.members.length === 1) await this.#distribute([]);
  }

  /** Assigns new addresses to the `moving` hosts, then restarts every host with an updated host.json. */
  async #distribute(moving: readonly string[]): Promise<void> {
    const operator = this.operator;
    await operator.stop(...this.members);
    await operator.init(moving);
    for (const name of this.members) operator.copy(name, "host.json");
    await operator.start(...this.members);
  }

  async changeAddresses(): Promise<void> {
    this.#moves++;
    await this.#distribute(
      this.#setting.random.chance(0.5) ? this.members : [pickVictim(this.#setting, this.members)[0]],
    );
  }

  async replace(): Promise<void> {
    const [name, others] = pickVictim(this.#setting, this.members);
    await this.operator.retire(name);
    await this.operator.grow(others, [name]);
  }

  async loseStorage(): Promise<void> {
    const operator = this.operator;
    const [name, others] = pickVictim(this.#setting, this.members);
    await operator.stop(name);
    operator.lose(name, "storage");
    await operator.start(name);
    await this.#goOnWith(others);
    await operator.admit(others, name);
  }

  async startFromOldDirectory(): Promise<void> {
    const operator = this.operator;
    const [name, others] = pickVictim(this.#setting, this.members);
    const [old, address] = [this.#old.get(name), operator.address(name)];
    await operator.stop(name);
    old?.use(name);
    operator.copy(name, "variables.json");
    await operator.start(name);
    await this.#goOnWith(others);
    const hasOldAddresses = old?.moves !== this.#moves || operator.address(name) !== address;
    if (!hasOldAddresses) {
      const health = () => operator.text(name, `/replicas/${name}/health`);
      await operator.expect.poll(health, { timeout: 30_000 }).toContain('"status":"unhealthy"');
    }
    await operator.stop(name);
    operator.lose(name, "storage");
    if (hasOldAddresses) operator.copy(name);
    await operator.start(name);
    await operator.admit(others, name);
  }

  /**
   * Checks the cluster after one host has lost its storage or reverted to an old directory. The other hosts
   * must accept tasks immediately. `--check` must fail, because the affected host now serves either no
   * cluster or a different one.
   */
  async #goOnWith(others: readonly string[]): Promise<void> {
    const operator = this.operator;
    await Promise.all([
      operator.expect(operator.cluster(this.members, "--check")).rejects.toThrow("The cluster is"),
      ...others.map(async (name) => operator.accepted.push(await operator.submit(name))),
    ]);
  }

  async rotateToken(): Promise<void> {
    const operator = this.operator;
    const headers = { authorization: `Bearer ${operator.token}` };
    await operator.newToken("--rotate", "--overlap", "0");
    await operator.init([]);
    for (const name of this.members) {
      const status = async () =>
        (await fetch(`${operator.url(name)}/api/v1/session`, { method: "HEAD", headers })).status;
      operator.expect(await status()).toBe(200);
      operator.copy(name, "variables.json");
      await operator.expect.poll(status).toBe(401);
    }
  }
}

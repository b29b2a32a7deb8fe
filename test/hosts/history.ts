/**
 * Runs a random sequence of operator actions (a "history"). After each step, it waits for
 * `troika cluster --check` to pass, then verifies that the cluster meets its guarantees.
 */
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "vitest";
import { readCredentials } from "../../cli/tokens/credentials.ts";
import { ignoring } from "../../src/client/errors.ts";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { Random } from "../raft/simulation/random.ts";
import type { BuiltWorker } from "../support/hosts.ts";
import { type FormerHost, ONE, type Operator, statusAt } from "./operator.ts";

type Variables = Readonly<Record<string, string>>;

export interface HistoryContext {
  readonly context: TestContext;
  readonly worker: BuiltWorker;
  /** Determines the operator's steps, but not the timing of the processes. */
  readonly random: Random;
  /**
   * The settings for this history's bucket. `otherBucket` points to a bucket that doesn't belong to the
   * cluster.
   */
  readonly bucket: Variables;
  readonly otherBucket: Variables;
  /** Adds a detail of the current step to the transcript. */
  readonly note: (detail: string) => void;
}

/** One operator action, implemented as a method of the `History`. */
export type Step = () => Promise<void>;

export interface History {
  readonly operator: Operator;
  readonly members: readonly string[];
  /** Returns the steps that are currently possible. Listing a step twice makes it twice as likely. */
  steps(): readonly [Step, ...Step[]];
  /** The tokens in use, other than the operator's. */
  secrets?(): readonly string[];
  /** Further checks after each step. */
  check?(): Promise<void>;
}

/** Picks a random host, favoring the first because only that one can bootstrap a cluster. */
export function pickVictim(
  { random, note }: HistoryContext,
  members: readonly string[],
): readonly [name: string, others: readonly string[]] {
  const name = members.includes(ONE) && random.chance(0.5) ? ONE : (random.pick(members) ?? ONE);
  note(`of ${name}`);
  return [name, members.filter((member) => member !== name)];
}

const CIRCUIT = "with-file";
const PASSES = "passes";

class Checks {
  readonly #history: History;
  /** The contents of the accepted tasks' files, by file ID. */
  readonly #files = new Map<string, string>();
  /** Every address at which a host has served clients. */
  readonly #urls = new Set<string>();
  #tokens = 0;

  constructor(history: History) {
    this.#history = history;
  }

  /** Checks that each of these hosts accepts a task with a file, and can serve every task's files. */
  async files(names: readonly string[]): Promise<void> {
    const { operator } = this.#history;
    for (const name of names) {
      const [client, text] = [operator.client(name), randomBytes(16).toString("hex")];
      const file = await client.files.upload(new Blob([text]));
      operator.accepted.push((await client.tasks.submit(CIRCUIT, { files: { file } })).task_id);
      this.#files.set(file.file_id, text);
    }
    for (const name of names) {
      const { files } = operator.client(name);
      for (const [fileId, text] of this.#files)
        operator.expect(Buffer.from(await files.bytes(fileId)).toString(), `a file at ${name}`).toBe(text);
    }
  }

  /**
   * Checks that only members serve requests, that each lists every valid token, and that a revoked token is
   * rejected at every address.
   */
  async access(random: Random): Promise<void> {
    const { operator, members } = this.#history;
    const { expect } = operator;
    const current = members.map((name) => operator.url(name));
    for (const url of current) this.#urls.add(url);
    const pick = () => random.pick(members) ?? ONE;
    const [name, holder, out] = [
      `local-${++this.#tokens}`,
      pick(),
      join(operator.root, `local-${this.#tokens}`),
    ];
    const file = operator.path(holder, "variables.json");
    await operator.run(
      "token",
      name,
      "operator",
      "--file",
      file,
      "--out",
      out,
      "--url",
      operator.url(holder),
    );
    const local = readCredentials(out).token;
    await expect.poll(() => statusAt(operator.url(holder), local)).toBe(200);

    const lists = await Promise.all(members.map((member) => operator.client(member).tokens.list()));
    for (const token of [operator.token, local, ...(this.#history.secrets?.() ?? [])])
      for (const url of current) {
        const session = await createClient({ url, token }).session().catch(ignoring("unauthorized"));
        for (const { items } of session ? lists : [])
          expect(
            items.map((item) => item.name),
            `the tokens that work at ${url}`,
          ).toContain(session?.token);
      }

    await operator.run("token", name, "--revoke", "--url", operator.url(pick()));
    const outsider = async (url: string): Promise<void> => {
      const own = operator.former.filter((host) => host.url === url).map(({ token }) => token);
      const statuses = [operator.token, local, ...own].map((token) => statusAt(url, token));
      for (const status of await Promise.all([...statuses, statusAt(url, "", "/readyz")]))
        expect([0, 503], `${url}, where no member is`).toContain(status);
    };
    const member = (url: string) =>
      expect.poll(() => statusAt(url, local), { timeout: 40_000, message: `${name} at ${url}` }).toBe(401);
    await Promise.all(Array.from(this.#urls, (url) => (current.includes(url) ? member(url) : outsider(url))));
    await operator.run("token", name, "--revoke", "--file", file);
    await expect.poll(() => operator.cluster(members)).not.toContain("different tokens");
  }

  /**
   * Boots a random machine that was replaced or removed. Skips machines whose address a current member has
   * taken over.
   */
  async bootFormerHost(random: Random): Promise<FormerHost | undefined> {
    const { operator, members } = this.#history;
    const host = random.pick(
      operator.former.filter(({ url }) => members.every((name) => operator.url(name) !== url)),
    );
    if (host === undefined) return undefined;
    this.#urls.add(host.url);
    await operator.boot(host);
    return host;
  }

  /**
   * Checks that the cluster keeps working and loses nothing while this host is down. Does nothing with fewer
   * than three members.
   */
  async loss(name: string): Promise<void> {
    const { operator, members } = this.#history;
    if (members.length < 3) return;
    const others = members.filter((member) => member !== name);
    await operator.stop(name);
    await this.files(others);
    await operator.expectStored(others);
    await operator.start(name);
    await operator.untilChecked(members);
  }

  /**
   * Restarts a host with the wrong bucket or none. Either `--check` must fail, or all files must still be
   * available.
   */
  async wrongStore(setting: HistoryContext): Promise<void> {
    const { operator, members } = this.#history;
    const [name] = pickVictim(setting, members);
    const hasBucket = setting.random.chance(0.5);
    setting.note(hasBucket ? "another bucket" : "no bucket");
    const file = operator.path(name, "variables.json");
    const right = readFileSync(file, "utf8");
    async function restartWith(variables: string): Promise<void> {
      await operator.stop(name);
      writeFileSync(file, variables);
      await operator.start(name);
    }
    await restartWith(
      JSON.stringify({ ...JSON.parse(right), ...(hasBucket ? setting.otherBucket : { S3_URL: "" }) }),
    );
    const verdict = await eventually("the check passes, or names the store", async () => {
      const said = await operator.cluster(members, "--check").then(() => PASSES, String);
      if (said !== PASSES) operator.expect(said).toContain("S3_URL");
      return said;
    });
    if (verdict === PASSES) await this.files(members);
    await restartWith(right);
  }
}

/** Runs a history with the given number of steps, and prints a transcript when the test finishes. */
export async function runHistory(
  begin: (setting: HistoryContext) => Promise<History>,
  { seed, ...given }: Omit<HistoryContext, "note" | "random"> & { readonly seed: number },
  steps: number,
): Promise<void> {
  const { context } = given;
  // The access checks use a separate random generator, so that they don't affect which steps a seed produces.
  const [random, aside] = [new Random(seed), new Random(seed + 1_000_000)];
  const transcript = [context.task.name];
  context.onTestFinished(() => console.info(transcript.join("\n")));
  const setting = { ...given, random, note: (detail: string) => void transcript.push(`    ${detail}`) };
  const history = await begin(setting);
  const { operator } = history;
  await operator.client(ONE).circuits.put(CIRCUIT, { system: "external" });
  const checks = new Checks(history);
  const wrongStore = () => checks.wrongStore(setting);

  for (let left = steps; left > 0; left--) {
    const [first = ONE, second] = history.members;
    const step = random.pick([...history.steps(), ...(second ? [wrongStore] : [])]);
    const isIdle = second !== undefined && random.chance(0.3);
    transcript.push(`  ${history.members.join(" ")}${isIdle ? ", idle" : ""}: ${step.name}`);
    if (isIdle) await operator.untilIdle(first);
    await step.call(history);

    const { members } = history;
    for (const name of members) operator.accepted.push(await operator.submit(name));
    await operator.untilChecked(members);
    const booted = left === 1 || aside.chance(0.7) ? await checks.bootFormerHost(aside) : undefined;
    if (booted) transcript.push(`  the former ${booted.name} boots again`);
    await checks.access(aside);
    await operator.expectWhole(members);
    await checks.files(members);
    await history.check?.();
    // Restart only one host per step, so that later steps also run against long-lived processes. After the
    // last step, restart each host in turn.
    for (const name of left === 1 ? members : [random.pick(members) ?? ONE]) await checks.loss(name);
    if (booted) await operator.kill(booted.directory);
  }
}

/**
 * Checks that the commands in the guides for deployed clusters print the documented output. They run in a
 * shell against real clusters, with tokens and provers where a guide needs them.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, describe, expect, test } from "vitest";
import { allHealthy, type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { DEPLOYED_GUIDES, textOf } from "./examples.ts";
import {
  checkoutCommands,
  openShell,
  parseGuide,
  patternOf,
  runTranscriptCommand,
  type Shell,
} from "./guide.ts";
import { GuideHosts } from "./guide-hosts.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url)).replace(/\/$/, "");
/** The only guide whose own commands start the cluster. */
const HOSTS_GUIDE = "reference/hosts";
const TOKEN = "of-the-operator-who-reads-guides";
const POOL = "guide-pool";
const TROIKA = join(ROOT, "cli", "troika.js");

/**
 * The first three octets of this run's loopback addresses. They are derived from the process ID, so that
 * concurrent test runs don't collide.
 */
const ADDRESSES = `127.${(process.pid >> 8) % 256}.${process.pid % 256}`;
const guideOf = (name: string): string =>
  name === HOSTS_GUIDE ? textOf(name).replaceAll("127.0.0", ADDRESSES) : textOf(name);

async function stop(child: ChildProcess | undefined): Promise<void> {
  if (child === undefined || child.exitCode !== null) return;
  child.kill("SIGTERM");
  await once(child, "exit");
}

/** The clusters, files and pool that one guide uses. */
class GuideEnvironment {
  readonly clusters: Cluster[] = [];
  #hosts: GuideHosts | undefined;
  #pool: ChildProcess | undefined;
  #directory = "";

  async cluster(): Promise<Cluster> {
    const sha256 = createHash("sha256").update(TOKEN).digest("hex");
    const tokens = JSON.stringify([{ name: "ops", role: "operator", sha256 }]);
    const cluster = await startCluster({ variables: { TROIKA_TOKENS: tokens } });
    this.clusters.push(cluster);
    await ready(cluster);
    await allHealthy(cluster);
    return cluster;
  }

  /** Starts a guide's cluster, and returns the environment variables for the reader's shell. */
  async start(guide: string, directory: string): Promise<Readonly<Record<string, string>>> {
    this.#directory = directory;
    if (guide === HOSTS_GUIDE) {
      this.#hosts = new GuideHosts(TROIKA, directory, ADDRESSES);
      return {};
    }
    return { TROIKA_TOKEN: TOKEN, TROIKA_URL: (await this.cluster()).url };
  }

  /** Performs a harness action between two commands. Returns an error message if the action is unknown. */
  async act([what, ...names]: readonly string[], shell: Shell): Promise<string | undefined> {
    const [cluster] = this.clusters;
    if ((await this.#hosts?.act(what, names)) === true) return undefined;
    if (cluster !== undefined && what === "pool") await this.startPool(cluster.url, names[0]);
    else if (what === "no") await this.stopPool();
    else if (what === "another") {
      const other = await this.cluster();
      await shell.run(`export NEW_URL=${other.url}`);
    } else return `the harness has no action "${what}"`;
    return undefined;
  }

  async startPool(url: string, proversFile?: string): Promise<void> {
    const headers = { authorization: `Bearer ${TOKEN}` };
    const worker = `${url}/api/v1/workers/${POOL}`;
    const flags = proversFile === undefined ? [] : ["--provers-file", join(this.#directory, proversFile)];
    this.#pool = spawn(process.execPath, ["--no-warnings", TROIKA, "pool", ...flags], {
      env: { ...process.env, TROIKA_URL: url, TROIKA_TOKEN: TOKEN, WORKER_ID: POOL, CONCURRENCY: "1" },
      stdio: "ignore",
    });
    await eventually("the pool works", async () => (await fetch(worker, { headers })).status === 200, 30_000);
  }

  async stopPool(): Promise<void> {
    const pool = this.#pool;
    this.#pool = undefined;
    await stop(pool);
  }

  async end(): Promise<void> {
    await this.stopPool();
    await this.#hosts?.end();
    await Promise.all(this.clusters.map((cluster) => cluster.stop()));
  }
}

describe("guide transcripts", () => {
  const environments: GuideEnvironment[] = [];
  afterAll(async () => {
    for (const environment of environments) await environment.end();
  });

  // The guides can run concurrently, because each has its own cluster and spends most of its time waiting.
  test.concurrent.each(DEPLOYED_GUIDES)(
    "the commands in docs/%s.md print the documented output",
    { timeout: 240_000 },
    async (name) => {
      const environment = new GuideEnvironment();
      environments.push(environment);
      const scratch = await mkdtemp(join(tmpdir(), "troika-guide-"));
      const shell = openShell(scratch, await environment.start(name, scratch));
      try {
        // Use this checkout's CLI, even though the shell runs in a scratch directory and writes its files
        // there.
        await shell.run(checkoutCommands());
        const steps = parseGuide(guideOf(name));
        for (const step of steps) {
          const wrong =
            step.type === "harness"
              ? await environment.act(step.words, shell)
              : await runTranscriptCommand(shell, step);
          if (wrong !== undefined) throw new Error(`docs/${name}.md, line ${step.line}: ${wrong}`);
        }
        expect(steps.length).toBeGreaterThan(3);
      } finally {
        await shell.end();
        await environment.end();
        await rm(scratch, { recursive: true, force: true });
      }
    },
  );
});

test("the replica error reasons quoted in the troubleshooting guide appear in the source code", async () => {
  const table = /^\| `reason`, or .+\n(?:\|.+\n)+/m.exec(textOf("troubleshooting"))?.[0] ?? "";
  const causes = Array.from(table.matchAll(/^\| (.+?) \|/gm), ([, cell = ""]) => cell).slice(1);
  const quoted = causes.flatMap((cell) =>
    Array.from(cell.matchAll(/`([a-z][^`"]+)`/g), ([, text = ""]) => text),
  );
  const files = (await readdir(join(ROOT, "src"), { recursive: true })).filter((name) =>
    name.endsWith(".ts"),
  );
  const code = (await Promise.all(files.map((name) => readFile(join(ROOT, "src", name), "utf8")))).join("\n");
  const parts = quoted.flatMap((text) => text.split("…")).map((part) => part.trim());
  expect(quoted.length).toBeGreaterThan(10);
  expect(parts.filter((part) => !code.includes(part))).toEqual([]);
});

test("transcripts are matched literally, with … as a wildcard", () => {
  expect(patternOf('{"a":…,"b":2}').test('{"a":17,"b":2}\n')).toBe(true);
  expect(patternOf('{"a":…,"b":2}').test('{"a":17,"b":3}\n')).toBe(false);
  expect(patternOf("  …s  ready").test("102.4s  ready\n")).toBe(true);
  expect(patternOf("one\n…\nfour").test("one\ntwo\nthree\nfour\n")).toBe(true);
  expect(patternOf("one\n…\nfour").test("one\ntwo\nthree\n")).toBe(false);
  expect(patternOf("").test("\n")).toBe(true);
  expect(patternOf("").test("something\n")).toBe(false);
  expect(() => parseGuide("```console\noutput\n```")).toThrow("line 2 is output of no command");
});

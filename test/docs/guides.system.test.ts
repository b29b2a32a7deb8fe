/**
 * The commands of the guides produce the output that the guides show. Their transcripts run in a shell against real
 * clusters, with tokens, provers and deleted storage where a guide needs them. Commands that need a Cloudflare account
 * do not run, and the test checks which ones these are.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { readProversFile } from "../../worker-sim/commands/provers-file.ts";
import { allHealthy, type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { loseStorage } from "../cluster/storage.ts";
import { freeClusterPort } from "../support/cluster-port.ts";
import { checkoutCommands, follow, openShell, parseGuide, patternOf, type Shell } from "./guide.ts";
import { GuideHosts } from "./guide-hosts.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url)).replace(/\/$/, "");
/** This one uses the cluster of `npm start`, the others a deployment with tokens. */
const LOCAL_GUIDE = "your-circuit";
/** This one starts its own cluster, with commands that it shows. */
const HOSTS_GUIDE = "hosts";
const GUIDES = [
  LOCAL_GUIDE,
  HOSTS_GUIDE,
  "deploy",
  "operations",
  "troubleshooting",
  "disaster",
  "many-inputs",
  "completions",
  "events",
  "circuit-versions",
  "loaded-keys",
  "pipelines",
  "autoscaling",
] as const;
const TOKEN = "of-the-operator-who-reads-guides";
const POOL = "guide-pool";
const TROIKA = join(ROOT, "cli", "troika.js");

const sources = Object.fromEntries(
  await Promise.all(
    GUIDES.map(async (name) => [name, await readFile(join(ROOT, "docs", `${name}.md`), "utf8")] as const),
  ),
);
/** A prefix of loopback addresses that differs between tests that run at the same time. */
const ADDRESSES = `127.${(process.pid >> 8) % 256}.${process.pid % 256}`;
const textOf = (name: string): string =>
  name === HOSTS_GUIDE ? (sources[name] ?? "").replaceAll("127.0.0", ADDRESSES) : (sources[name] ?? "");

async function stop(child: ChildProcess | undefined): Promise<void> {
  if (child === undefined || child.exitCode !== null) return;
  child.kill("SIGTERM");
  await once(child, "exit");
}

/** The clusters, files and pool that one guide uses. */
class GuideEnvironment {
  readonly clusters: Cluster[] = [];
  #local: ChildProcess | undefined;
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

  /** Starts the cluster of a guide, and returns the environment variables of its reader. */
  async start(guide: string, directory: string): Promise<Readonly<Record<string, string>>> {
    this.#directory = directory;
    if (guide === HOSTS_GUIDE) {
      this.#hosts = new GuideHosts(TROIKA, directory, ADDRESSES);
      return {};
    }
    if (guide !== LOCAL_GUIDE) return { TROIKA_TOKEN: TOKEN, TROIKA_URL: (await this.cluster()).url };
    const state = join(directory, "state");
    await this.#startLocal(state, join(directory, "cache"));
    return { CLUSTER_FLAGS: `--state ${state}` };
  }

  /** What happens to the cluster between two commands. Returns an error if the action does not exist. */
  async act([what, ...names]: readonly string[], shell: Shell): Promise<string | undefined> {
    const [cluster] = this.clusters;
    if ((await this.#hosts?.act(what, names)) === true) return undefined;
    if (cluster !== undefined && what === "pool") await this.startPool(cluster.url, names[0]);
    else if (what === "no") await this.stopPool();
    else if (what === "another") {
      const other = await this.cluster();
      await shell.run(`export NEW_URL=${other.url}`);
    } else if (cluster !== undefined && what === "lose") {
      await cluster.restart(() => loseStorage(cluster, names));
      await shell.run(`export TROIKA_URL=${cluster.url}`);
    } else return `the harness has no action "${what}"`;
    return undefined;
  }

  /** `npm start` with one replica. */
  async #startLocal(state: string, ARTIFACTS_DIR: string): Promise<void> {
    const flags = ["--replicas", "1", "--threads", "1", "--port", String(await freeClusterPort())];
    const local = spawn(process.execPath, ["--no-warnings", TROIKA, "start", "--state", state, ...flags], {
      env: { ...process.env, ARTIFACTS_DIR },
      stdio: ["ignore", "pipe", "inherit"],
    });
    this.#local = local;
    let output = "";
    local.stdout.on("data", (chunk: Buffer) => {
      output += chunk.toString();
    });
    await eventually("the local cluster is ready", async () => output.includes(" ready "), 90_000).catch(
      (error) => {
        throw new Error(`npm start printed:\n${output}`, { cause: error });
      },
    );
  }

  async startPool(url: string, provers_file?: string): Promise<void> {
    const headers = { authorization: `Bearer ${TOKEN}` };
    const worker = `${url}/api/v1/workers/${POOL}`;
    const flags = provers_file === undefined ? [] : ["--provers-file", join(this.#directory, provers_file)];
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
    await stop(this.#local);
    await this.#hosts?.end();
    await Promise.all(this.clusters.map((cluster) => cluster.stop()));
  }
}

describe("every line of a guide", () => {
  const environments: GuideEnvironment[] = [];
  afterAll(async () => {
    for (const environment of environments) await environment.end();
  });

  // Each has a cluster of its own, and mostly waits for it.
  test.concurrent.each(GUIDES)(
    "the commands of docs/%s.md print what it shows",
    { timeout: 240_000 },
    async (name) => {
      const environment = new GuideEnvironment();
      environments.push(environment);
      const scratch = await mkdtemp(join(tmpdir(), "troika-guide-"));
      const shell = openShell(scratch, await environment.start(name, scratch));
      try {
        // Commands run in the checkout, but the files that they create are written to another directory.
        await shell.run(checkoutCommands());
        const { steps } = parseGuide(textOf(name));
        for (const step of steps) {
          const wrong =
            step.type === "harness" ? await environment.act(step.words, shell) : await follow(shell, step);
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

test("only commands that need an account, keep running or prepare an example are not run", () => {
  const needs =
    /^(export |git clone |npm install$|sudo |cd |journalctl |scp |troika (serve|pool|deploy|token|hosts init)\b|npx wrangler |TROIKA_TOKEN=|PROVERS_FILE=|RAPIDSNARK=)/;
  for (const name of GUIDES) {
    for (const { line, command } of parseGuide(textOf(name)).unrun)
      expect(`${name}.md:${line} ${command}`).toMatch(new RegExp(`^\\S+ ${needs.source.slice(1)}`));
  }
});

test("a pool accepts each PROVERS_FILE of the guides", async () => {
  const directory = await mkdtemp(join(tmpdir(), "troika-provers-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  const path = join(directory, "provers.json");
  for (const [page, examples] of [
    [LOCAL_GUIDE, 1],
    ["provers", 1],
    ["pool", 1],
    ["sp1", 1],
    ["loaded-keys", 2],
    ["circuit-versions", 1],
  ] as const) {
    const text = await readFile(join(ROOT, "docs", `${page}.md`), "utf8");
    const blocks = Array.from(text.matchAll(/^```json\n(\{\s*"(?:circuits|hosts)".+?)^```$/gms));
    expect(blocks).toHaveLength(examples);
    for (const [, json = ""] of blocks) {
      await writeFile(path, json);
      const { groups, hosts } = readProversFile(path);
      expect(groups.length + Object.keys(hosts).length, json).toBeGreaterThan(0);
    }
  }
});

test("the troubleshooting guide lists the reasons that replicas report", async () => {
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

test("a transcript is compared word by word, and … stands for what differs", () => {
  expect(patternOf('{"a":…,"b":2}').test('{"a":17,"b":2}\n')).toBe(true);
  expect(patternOf('{"a":…,"b":2}').test('{"a":17,"b":3}\n')).toBe(false);
  expect(patternOf("  …s  ready").test("102.4s  ready\n")).toBe(true);
  expect(patternOf("one\n…\nfour").test("one\ntwo\nthree\nfour\n")).toBe(true);
  expect(patternOf("one\n…\nfour").test("one\ntwo\nthree\n")).toBe(false);
  expect(patternOf("").test("\n")).toBe(true);
  expect(patternOf("").test("something\n")).toBe(false);
  expect(() => parseGuide("```console\noutput\n```")).toThrow("line 2 is output of no command");
});

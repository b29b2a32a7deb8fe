/** A temporary project that installs the packed client. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import manifest from "../../../package.json" with { type: "json" };
import { terminateGroup } from "../../../process/guard.ts";
import type { TestCluster } from "../../../testing/index.ts";
import { eventually } from "../../support/eventually.ts";

const COMMAND_MS = 600_000;
const GRACE_MS = 5_000;
/** Turns off the frameworks' telemetry, update checks and prompts. */
const QUIET = {
  CI: "1",
  DO_NOT_TRACK: "1",
  NEXT_TELEMETRY_DISABLED: "1",
  DENO_NO_UPDATE_CHECK: "1",
  NO_COLOR: "1",
  npm_config_audit: "false",
  npm_config_fund: "false",
  npm_config_update_notifier: "false",
};

export class Project {
  readonly path: string;
  readonly cluster: TestCluster;
  readonly #tarball: string;

  constructor(path: string, tarball: string, cluster: TestCluster) {
    this.path = path;
    this.cluster = cluster;
    this.#tarball = tarball;
    mkdirSync(path);
  }

  write(files: Readonly<Record<string, string>>): void {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(join(this.path, name)), { recursive: true });
      writeFileSync(join(this.path, name), content);
    }
  }

  /** Installs the project's dependencies, along with the client and `packages`. */
  async install(...packages: readonly string[]): Promise<void> {
    const age = `age-encryption@${manifest.dependencies["age-encryption"]}`;
    await this.run(`npm install '${this.#tarball}' ${age} ${packages.join(" ")}`);
  }

  /** Runs a shell command, and returns its standard output. Throws unless it exits with 0. */
  async run(line: string): Promise<string> {
    const { stdout, output, closed, stop } = this.#start(line);
    const timer = setTimeout(stop, COMMAND_MS);
    const [code, signal] = await closed.finally(() => clearTimeout(timer));
    if (code !== 0) throw new Error(`${line} exited with ${code ?? signal}:\n${output()}`);
    return stdout();
  }

  /** Runs a server's command while `use` sends it requests. The command finds its port in `PORT`. */
  async serve(line: string, port: number, use: (url: string) => Promise<void>): Promise<void> {
    const server = this.#start(`PORT=${port} ${line}`);
    const url = `http://127.0.0.1:${port}`;
    const responds = () => fetch(url).then(Boolean, () => false);
    try {
      await eventually(`${line} responds`, responds, COMMAND_MS, server);
      await use(url);
    } catch (cause) {
      throw new Error(`${line} printed:\n${server.output()}`, { cause });
    } finally {
      await server.stop();
    }
  }

  #start(line: string) {
    // Use this version of Node, rather than the system's.
    const PATH = [dirname(process.execPath), process.env.PATH].join(delimiter);
    const env = { ...process.env, ...QUIET, PATH, TROIKA_URL: this.cluster.url };
    const child = spawn(line, {
      shell: true,
      cwd: this.path,
      env,
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
    });
    const { pid } = child;
    if (pid === undefined) throw new Error(`${line} did not start`);
    let [stdout, output] = ["", ""];
    child.stdout.setEncoding("utf8").on("data", (text) => (stdout += text));
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
    const stop = () => terminateGroup(pid, GRACE_MS);
    // The command has its own process group, so Ctrl-C doesn't reach it.
    process.once("exit", stop);
    return {
      stdout: () => stdout,
      output: () => output,
      hasExited: () => child.exitCode !== null,
      closed: once(child, "close").finally(() => process.off("exit", stop)),
      stop,
    };
  }
}

/**
 * Simulates a non-root user who installs Troika with the system's Node. The home directory starts empty, and
 * its path contains a space.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { terminateGroup } from "../../process/guard.ts";
import { eventually } from "../support/eventually.ts";
import { copyLockedTarballs, sharedDirectory } from "./caches.ts";

const NOBODY = 65_534;
const IDS = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined;
/** The environment variables that npm needs to reach its registry. */
const INHERITED = /^(NODE_EXTRA_CA_CERTS|SSL_CERT_\w+|(https?|no)_proxy|npm_config_registry)$/i;
const PATH = (process.env.PATH ?? "")
  .split(delimiter)
  .filter((directory) => !directory.includes("node_modules"));

export type Variables = Readonly<Record<string, string>>;

export interface StartedProcess {
  readonly child: ChildProcess;
  /** Returns the combined stdout and stderr so far. */
  output(): string;
  /**
   * Resolves with stdout when all processes have closed it. Rejects with the output unless the exit code is
   * 0.
   */
  readonly ended: Promise<string>;
  prints(text: RegExp): Promise<void>;
}

export interface Directory {
  readonly path: string;
  write(name: string, content: string | Uint8Array): void;
  /** Starts a shell command in its own process group, as a terminal does. */
  start(line: string, variables?: Variables): StartedProcess;
  run(line: string, variables?: Variables): Promise<string>;
}

export class User {
  readonly home = realpathSync(mkdtempSync(join(tmpdir(), "troika user ")));
  readonly #running = new Set<number>();
  readonly #env = {
    npm_config_registry: execFileSync("npm", ["config", "get", "registry"], { encoding: "utf8" }).trim(),
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => INHERITED.test(name))),
    HOME: this.home,
    PATH: PATH.join(delimiter),
    NO_COLOR: "1",
    npm_config_audit: "false",
    npm_config_update_notifier: "false",
    npm_config_prefer_offline: "true",
    WRANGLER_SEND_METRICS: "false",
    WRANGLER_HIDE_BANNER: "true",
    CLOUDFLARE_CF_FETCH_ENABLED: "false",
  };

  constructor() {
    chownToUser(this.home);
    // All simulated users in a test run share npm's download cache. The rest of npm's state, such as packages
    // installed by `npm exec`, is separate for each user.
    const downloads = sharedDirectory("npm-downloads", (directory) => {
      copyLockedTarballs(directory);
      for (const path of [".", ...readdirSync(directory, { recursive: true, encoding: "utf8" })])
        chownToUser(join(directory, path));
    });
    symlinkSync(downloads, join(this.folder(".npm").path, "_cacache"));
  }

  folder(name: string): Directory {
    const path = join(this.home, name);
    mkdirSync(path, { recursive: true });
    chownToUser(path);
    const start: Directory["start"] = (line, variables = {}) => this.#start(path, line, variables);
    return {
      path,
      start,
      run: (line, variables) => start(line, variables).ended,
      write(file, content) {
        writeFileSync(join(path, file), content);
        chownToUser(join(path, file));
      },
    };
  }

  #start(cwd: string, line: string, variables: Variables): StartedProcess {
    const env = { ...this.#env, ...variables };
    const child = spawn(line, {
      shell: true,
      cwd,
      env,
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
      ...IDS,
    });
    const { pid } = child;
    if (pid === undefined) throw new Error(`${line} did not start`);
    this.#running.add(pid);
    let [stdout, output] = ["", ""];
    child.stdout.setEncoding("utf8").on("data", (text) => (stdout += text));
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
    const ended = once(child, "close").then(([code, signal]) => {
      this.#running.delete(pid);
      if (code !== 0) throw new Error(`${line} ended with ${code ?? signal}:\n${output}`);
      return stdout;
    });
    ended.catch(() => {});
    const prints = async (text: RegExp): Promise<void> => {
      const program = { hasExited: () => !this.#running.has(pid), output: () => output };
      await eventually(`${line} prints ${text}`, () => text.test(output), 300_000, program);
    };
    return { child, output: () => output, ended, prints };
  }

  async endPrograms(): Promise<void> {
    await Promise.all([...this.#running].map((group) => terminateGroup(group, 15_000)));
  }

  async remove(): Promise<void> {
    await this.endPrograms();
    rmSync(this.home, { recursive: true, force: true });
  }
}

function chownToUser(path: string): void {
  if (IDS !== undefined) chownSync(path, IDS.uid, IDS.gid);
}

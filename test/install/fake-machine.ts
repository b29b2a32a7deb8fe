/**
 * A simulated machine whose root is a temporary directory. It stands in for systemd by running the installed
 * units' commands as the current user. Service users, sandboxing, timers and reboots need real systemd, and
 * are covered by `npm run trial -- install`.
 */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseEnv, promisify } from "node:util";
import { vi } from "vitest";
import { HOST_UNIT } from "../../cli/install/host-service.ts";
import type { Machine } from "../../cli/install/machine.ts";
import { completeBackup } from "../../cli/install/server-backup.ts";
import { type Paths, pathsIn } from "../../cli/system/paths.ts";
import { credentialVariables } from "../../cli/tokens/credentials.ts";
import { LAUNCHER } from "../../process/installation.ts";

export interface FakeMachine extends Machine {
  readonly paths: Paths;
  /** A directory that appears to be a separately mounted disk. */
  readonly disk: string;
  /** Everything that other local users could see: command lines, unit files and logs. */
  readonly visible: string[];
  /** A hook that runs after each external command. Throw from it to interrupt the installer. */
  after: (command: string) => unknown;
  stop(unit: string): Promise<void>;
  remove(): Promise<void>;
}

/** Starts and stops the host in a given directory, in place of `troika serve`. */
export interface HostRunner {
  start(directory: string): Promise<void>;
  stop(directory: string): Promise<void>;
  isRunning(directory: string): boolean;
}

export function fakeMachine({ runner }: { readonly runner?: HostRunner } = {}): FakeMachine {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "troika machine-")));
  const [paths, disk] = [pathsIn(root), join(root, "mnt/100% backup")];
  for (const directory of [paths.units, disk, join(root, "proc/self")])
    mkdirSync(directory, { recursive: true, mode: 0o755 });
  writeFileSync(join(root, "proc/self/mounts"), `/dev/b ${disk.replaceAll(" ", "\\040")} ext4 rw 0 0\n`);
  const services = new Map<string, ChildProcess>();
  let log: string[] = [];
  const runnerOf = (unit: string) => (unit === HOST_UNIT ? runner : undefined);
  const hasProcess = (unit: string) =>
    services.get(unit)?.exitCode === null && !services.get(unit)?.signalCode;
  const isRunning = (unit: string) => runnerOf(unit)?.isRunning(paths.host) ?? hasProcess(unit);

  async function stop(unit: string): Promise<void> {
    await runnerOf(unit)?.stop(paths.host);
    const child = services.get(unit);
    if (isRunning(unit) && child?.kill()) await once(child, "exit");
  }

  async function restart(unit: string): Promise<void> {
    await stop(unit);
    if (runnerOf(unit)) return runner?.start(paths.host);
    const text = readFileSync(join(paths.units, unit), "utf8");
    const values = (key: string) =>
      Array.from(text.matchAll(new RegExp(`^${key}=(.*)`, "gm")), ([, value = ""]) => value);
    const words = (key: string) =>
      (
        values(key)
          .join(" ")
          .match(/"[^"]*"|\S+/g) ?? []
      ).map((word) => word.replaceAll('"', "").replaceAll("%%", "%"));
    const variables = [
      ...words("Environment"),
      ...values("EnvironmentFile").map((path) => readFileSync(path, "utf8")),
    ];
    const [program = "", ...args] = words("ExecStart");
    const child = spawn(program, args, {
      env: { ...parseEnv(variables.join("\n")), PATH: process.env.PATH, HOME: root },
    });
    const own: string[] = [];
    log = own;
    machine.visible.push(text);
    for (const stream of [child.stdout, child.stderr])
      for (const sink of [own, machine.visible]) stream.on("data", (chunk) => sink.push(String(chunk)));
    services.set(unit, child);
    if (!text.includes("Type=oneshot")) return;
    const successes = [0, ...words("SuccessExitStatus").map(Number)];
    if (!successes.includes((await once(child, "close"))[0])) throw new Error(`Job for ${unit} failed`);
    if (text.includes("hosts complete-backup")) await completeBackup(paths);
  }

  const machine: FakeMachine = {
    root,
    paths,
    disk,
    node: process.execPath,
    visible: [],
    after: () => {},
    stop,
    async run(...words) {
      const [command, unit = ""] = [words.join(" "), words.at(-1)];
      // Asking for a service's environment changes nothing, so it isn't a step to record or interrupt.
      if (/^systemctl show.*environment/i.test(command)) return "";
      machine.visible.push(command);
      if (/^systemctl (re)?start/.test(command)) await restart(unit);
      if (/^systemctl (stop|disable --now)/.test(command)) await stop(unit);
      await machine.after(command);
      if (command.includes("SubState")) return isRunning(unit) ? "running" : "dead";
      return command.startsWith("journalctl") ? log.join("") : "";
    },
    async remove() {
      for (const unit of [...services.keys()].reverse()) await stop(unit);
      await runner?.stop(paths.host);
      rmSync(root, { recursive: true });
    },
  };
  return machine;
}

/** Runs a command with root's credentials, and returns its output. */
export async function sudo({ paths }: FakeMachine, ...args: readonly string[]): Promise<string> {
  const env = credentialVariables(paths.admin);
  return (await promisify(execFile)(process.execPath, [...LAUNCHER, ...args], { env })).stdout;
}

/** Runs `action` and returns its console output. */
export async function captureOutput(action: () => Promise<void>): Promise<string> {
  const lines: string[] = [];
  const spies = (["log", "error"] as const).map((name) =>
    vi.spyOn(console, name).mockImplementation((line) => void lines.push(line)),
  );
  try {
    await action();
    return lines.join("\n");
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
}

/** Maps each path under `directory` to its contents, or to an empty string if it isn't a regular file. */
export function contentsOf(directory: string): Readonly<Record<string, string>> {
  const read = (path: string) =>
    statSync(path, { throwIfNoEntry: false })?.isFile() ? readFileSync(path, "latin1") : "";
  return Object.fromEntries(
    readdirSync(directory, { recursive: true, encoding: "utf8" }).map((name) => [
      name,
      read(join(directory, name)),
    ]),
  );
}

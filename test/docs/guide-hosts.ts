/** Manages the processes that a reader of docs/reference/hosts.md would start in separate terminals. */

import { type ChildProcess, spawn } from "node:child_process";
import { on, once } from "node:events";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { machineOf } from "../support/machines.ts";

export class GuideHosts {
  readonly #troika: string;
  readonly #directory: string;
  readonly #addresses: string;
  readonly #processes = new Map<string, ChildProcess>();

  /**
   * @param troika The path of the CLI's entry point.
   * @param directory The reader's working directory.
   * @param addresses The first three octets of the hosts' IP addresses.
   */
  constructor(troika: string, directory: string, addresses: string) {
    this.#troika = troika;
    this.#directory = directory;
    this.#addresses = addresses;
  }

  /** Performs a harness action on the named hosts. Returns false if the action is unknown. */
  async act(what: string | undefined, names: readonly string[]): Promise<boolean> {
    switch (what) {
      case "pool":
        await this.#startPool();
        return true;
      case "serve":
        await Promise.all(names.map((name) => this.#serve(name)));
        return true;
      case "stop":
        await Promise.all(names.map((name) => this.#stop(name)));
        return true;
      case "restart":
      case "lose":
        for (const name of names) {
          await this.#stop(name);
          if (what === "lose") await rm(machineOf(this.#directory, name), { recursive: true });
          await this.#serve(name);
        }
        return true;
      default:
        return false;
    }
  }

  async end(): Promise<void> {
    await Promise.all(Array.from(this.#processes.keys(), (name) => this.#stop(name)));
  }

  /**
   * Starts `troika serve` for a host. Resolves once the command has built the Worker and is launching
   * workerd.
   */
  async #serve(name: string): Promise<void> {
    const child = this.#start(name, ["serve", machineOf(this.#directory, name)], {});
    for await (const [line] of on(createInterface(child.stdout), "line", { close: ["close"] }))
      if (String(line).includes("serves clients")) break;
    child.stdout.resume();
  }

  async #startPool(): Promise<void> {
    const urls = [1, 2, 3].map((host) => `https://${this.#addresses}.${host}:8443`);
    this.#start("pool", ["pool"], {
      TROIKA_URL: urls.join(","),
      TROIKA_TOKEN: (await readFile(join(this.#directory, "token"), "utf8")).trim(),
      NODE_EXTRA_CA_CERTS: join(this.#directory, "hosts", "authority", "ca.pem"),
      CONCURRENCY: "1",
    });
  }

  #start(name: string, args: readonly string[], environment: Readonly<Record<string, string>>) {
    const child = spawn(process.execPath, ["--no-warnings", this.#troika, ...args], {
      env: { ...process.env, ...environment },
      stdio: ["ignore", "pipe", "inherit"],
    });
    child.stdout.resume();
    this.#processes.set(name, child);
    return child;
  }

  async #stop(name: string): Promise<void> {
    const child = this.#processes.get(name);
    if (child === undefined || child.exitCode !== null) return;
    child.kill("SIGTERM");
    await once(child, "exit");
  }
}

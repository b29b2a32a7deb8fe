/**
 * Runs the real installer on simulated machines (`FakeMachine`). The `Operator` runs the host processes,
 * and can address each by name once it is installed.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { vi } from "vitest";
import { readSettings } from "../../cli/host-settings/settings.ts";
import { ClusterLink } from "../../cli/install/cluster-link.ts";
import { installHost } from "../../cli/install/host.ts";
import { inviteHost } from "../../cli/install/invite.ts";
import type { InstallOptions } from "../../cli/install/options.ts";
import { readCredentials, trustCa } from "../../cli/tokens/credentials.ts";
import { type FakeMachine, fakeMachine } from "../install/fake-machine.ts";
import { freePort } from "../support/ports.ts";
import type { HistoryContext } from "./history.ts";
import { ONE, type Operator, VARIABLES } from "./operator.ts";

/** The installer sets the peer port to the client port plus this offset. */
const PEER_OFFSET = 1_000;
/**
 * Each cluster needs two ports that are `PEER_OFFSET` apart, but `freePort` can allocate only two such pairs.
 * So we reserve two whole ranges in one call, and assign their ports to clusters round-robin.
 */
const PORTS = Array.from({ length: 50 }, (_, nth) => nth + 1);
const portBefore = await freePort(...PORTS, ...PORTS.map((nth) => nth + PEER_OFFSET));
let clusters = 0;

/**
 * The machine currently being installed. Its `after` hook normally runs only after external commands.
 * Membership changes aren't external commands, so the spy below calls the hook for them.
 */
const installing = new AsyncLocalStorage<FakeMachine>();
const { change } = ClusterLink.prototype;
vi.spyOn(ClusterLink.prototype, "change").mockImplementation(async function (this: ClusterLink, asked) {
  const response = await change.call(this, asked);
  await installing.getStore()?.after(asked.change);
  return response;
});

export interface Invitation {
  readonly name: string;
  readonly address: string;
  /** The invitation directory that the inviting host wrote. The simulated operator never deletes it. */
  readonly folder: string;
}

export class InstalledHosts {
  readonly #operator: Operator;
  readonly #context: HistoryContext["context"];
  readonly #port = portBefore + 1 + (clusters++ % PORTS.length);
  readonly #machines = new Map<string, FakeMachine>();
  #invitations = 0;

  constructor(operator: Operator, context: HistoryContext["context"]) {
    this.#operator = operator;
    this.#context = context;
  }

  get names(): readonly string[] {
    return [...this.#machines.keys()].sort();
  }

  machine(name: string): FakeMachine {
    const machine = this.#machines.get(name);
    if (machine === undefined) throw new Error(`${name} is not installed`);
    return machine;
  }

  newMachine(): FakeMachine {
    const machine = fakeMachine({ runner: this.#operator.runner });
    this.#context.onTestFinished(() => machine.remove());
    return machine;
  }

  newAddress(): string {
    return `https://${this.#operator.newIp()}:${this.#port + PEER_OFFSET}`;
  }

  /** Returns the tokens that root's CLI commands and the backup job use on this host. */
  ownTokens(name: string): readonly string[] {
    const { admin, job } = this.machine(name).paths;
    return [admin, job].map((directory) => readCredentials(directory).token);
  }

  async install(machine: FakeMachine, options: InstallOptions = {}): Promise<void> {
    await installing.run(machine, () => installHost(machine, options));
    const name = readSettings(machine.paths.host).replica;
    this.#machines.set(name, machine);
    this.#operator.installed.set(name, machine.paths.host);
    trustCa(readCredentials(machine.paths.admin));
  }

  installFirst(bucket: HistoryContext["bucket"]): Promise<void> {
    const machine = this.newMachine();
    const variables = join(machine.root, "bucket.json");
    writeFileSync(variables, JSON.stringify({ ...VARIABLES, ...bucket }));
    const options = { publicName: ["localhost"], publicPort: this.#port, variables };
    return this.install(machine, { ...options, backupTo: machine.disk });
  }

  async invite(from: string, name: string, address = this.newAddress()): Promise<Invitation> {
    const directory = join(this.#operator.root, `invitation-${++this.#invitations}`);
    // Move a single server off 127.0.0.1, as happens in production when the invited host isn't on loopback.
    const isHidden = this.#operator.address(ONE).includes("//127.0.0.1:");
    const own = isHidden ? this.newAddress() : undefined;
    await inviteHost(this.machine(from), { invited: { name, address }, out: directory, address: own });
    return { name, address, folder: directory };
  }

  accept({ folder }: Invitation, machine: FakeMachine): Promise<void> {
    const directory = join(machine.root, "invitation");
    cpSync(folder, directory, { recursive: true });
    return this.install(machine, { directory, backupTo: machine.disk });
  }

  /** Stops a host permanently. */
  async lose(name: string): Promise<void> {
    await this.#operator.stop(name);
    this.#machines.delete(name);
  }
}

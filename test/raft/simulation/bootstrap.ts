/**
 * Simulates bootstrapping the group, under the same network faults and crashes as the rest of the run. The
 * production `bootstrapStep` function makes the decisions, and only the messaging is simulated.
 */
import { bootstrapStep, type Founding, type Introduction } from "../../../src/replica/bootstrap.ts";
import { Disk } from "./disk.ts";
import type { Environment } from "./environment.ts";
import type { Host } from "./host.ts";
import type { Network } from "./network.ts";
import { Violation } from "./violation.ts";

const CLUSTER = "simulation";
const TIMEOUT_MS = 80;

export class Foundings {
  readonly #environment: Environment;
  readonly #network: Network;
  readonly #founders: readonly Host[];
  readonly #made: Founding[] = [];
  /** The processes that are already running peer discovery, keyed by ID and crash count. */
  readonly #discovering = new Set<string>();

  constructor(environment: Environment, network: Network, founders: readonly Host[]) {
    this.#environment = environment;
    this.#network = network;
    this.#founders = founders;
  }

  get made(): number {
    return this.#made.length;
  }

  /** The bootstrap record that a majority of its members have stored, or `undefined` if there is none yet. */
  get founded(): Founding | undefined {
    const established = this.#made.filter(({ founding_id, members }) => {
      const holders = members.filter(({ name, incarnation }) =>
        this.#founders.some(
          (host) =>
            host.name === name &&
            String(host.incarnation) === incarnation &&
            host.founding?.founding_id === founding_id,
        ),
      );
      return 2 * holders.length > members.length;
    });
    if (established.length > 1) throw new Violation("a group is founded once", JSON.stringify(established));
    return established[0];
  }

  /**
   * Polls the peers of a process that hasn't been bootstrapped, until the process joins the group or learns
   * that it has lost its storage.
   */
  discoverPeers(host: Host): void {
    const { life } = host;
    if (!host.running || host.stage !== "blank") return;
    const responses = new Map<string, Introduction>();
    const others = this.#founders.filter((other) => other !== host);
    for (const other of others) {
      this.#network.carry(host, other, () => {
        if (!other.running) return;
        const introduction = introductionOf(other);
        this.#network.carry(other, host, () => responses.set(other.name, introduction));
        if (other.founding === undefined) this.discoverPeersOnce(other);
        else if (introduction.founding !== undefined) this.#inform(other, host, introduction.founding);
      });
    }
    this.#environment.schedule.after(TIMEOUT_MS, () => {
      if (host.life !== life || !host.running || host.stage !== "blank") return;
      this.#consider(host, [...responses.values()]);
      if (host.stage === "blank") this.discoverPeers(host);
    });
  }

  /**
   * Starts peer discovery on an initial member that hasn't been bootstrapped. Does nothing if discovery is
   * already running.
   */
  discoverPeersOnce(host: Host): void {
    if (
      host.stage === "blank" &&
      this.#founders.includes(host) &&
      !this.#discovering.has(`${host.id} ${host.life}`)
    ) {
      this.#discovering.add(`${host.id} ${host.life}`);
      this.discoverPeers(host);
    }
  }

  #inform(from: Host, to: Host, founding: Founding): void {
    this.#network.carry(from, to, () => {
      if (!to.running || to.stage !== "blank") return;
      this.#consider(to, [{ v: 1, name: "", incarnation: "", founding }]);
    });
  }

  #consider(host: Host, responses: readonly Introduction[]): void {
    const self = { name: host.name, incarnation: String(host.incarnation), cluster_id: CLUSTER };
    const names = this.#founders.map(({ name }) => name);
    const decision = bootstrapStep(self, names, responses);
    host.note(30, () => `${host.id}: bootstrap says ${decision.type}`);
    switch (decision.type) {
      case "wait":
        break;
      case "lost":
        host.stage = "lost";
        this.#environment.figures.lost += 1;
        break;
      case "adopt":
        this.#hold(host, decision.founding);
        break;
      case "found": {
        const founding: Founding = {
          v: 1,
          cluster_id: CLUSTER,
          founding_id: `founding-${this.#made.length + 1}`,
          members: decision.members,
        };
        this.#made.push(founding);
        this.#environment.figures.foundings += 1;
        this.#hold(host, founding);
        for (const other of this.#founders) if (other !== host) this.#inform(host, other, founding);
        break;
      }
    }
  }

  /**
   * Stores the bootstrap record, and then starts the replica. The simulation treats this write as instant.
   */
  #hold(host: Host, founding: Founding): void {
    const voters = founding.members.map(({ name, incarnation }) => `${name}.${incarnation}`);
    host.founding = founding;
    host.stage = "member";
    host.disk = new Disk({ type: "stable", voters, learners: [] });
    host.note(31, () => `${host.id} holds ${founding.founding_id}`);
    host.join();
  }
}

function introductionOf(host: Host): Introduction {
  return {
    v: 1,
    name: host.name,
    incarnation: String(host.incarnation),
    ...(host.founding !== undefined && { founding: host.founding }),
  };
}

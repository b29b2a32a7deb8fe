/**
 * Installs the release archive in containers that run real systemd. The stages and their checks are in the
 * shell scripts.
 *
 * `--only STORY` runs one scenario. `--machines N` just starts fresh machines, which run until this process
 * is killed. `--cache FOLDER` keeps Debian and the packages between runs.
 */
import { parseArgs } from "node:util";
import { BEFORE_STORED_TOKENS, COMMITS } from "../../release/releases.ts";
import { createMachines } from "./containers.ts";
import { Layers, run } from "./layers.ts";
import { names } from "./names.ts";
import { production } from "./production.ts";
import { on, type Story } from "./story.ts";
import { equal, hosts } from "./three-hosts.ts";
import { access } from "./upgrade-access.ts";

const { values } = parseArgs({
  options: { cache: { type: "string" }, only: { type: "string" }, machines: { type: "string" } },
});

const STORIES: Readonly<Record<string, Story>> = {
  /** A server is installed, reboots, crashes, and is restored on another machine. */
  async server(fresh) {
    const first = await fresh();
    await on(first, "first_day");
    await first.reboot();
    await on(first, "after_reboot");
    await on(first, "other_version");
    await first.crash();
    await first.boot();
    await on(first, "after_crash");
    await first.crash();
    const second = await fresh();
    await on(second, "restore");
    await second.crash();
  },

  /**
   * A job that cannot save the server's settings fails. Another machine gets a backup job of its own, and
   * reboots.
   */
  async backup(fresh) {
    const [server, other] = await Promise.all([fresh(), fresh()]);
    await on(server, "backup_server", server.name);
    await on(other, "backup_machine");
    await other.reboot();
    await on(other, "backup_after_reboot");
    await Promise.all([server.crash(), other.crash()]);
  },

  /**
   * npm installs the last release, with each prefix. Its server, backup and pool move to the archive, reboot,
   * and are rolled back.
   */
  async upgrade(fresh) {
    for (const prefix of ["/usr/local", "/usr"]) {
      const machine = await fresh();
      await on(machine, "released_server", prefix);
      await on(machine, "works", "released", "3");
      await on(machine, "move_to_archive", prefix);
      await machine.reboot();
      await on(machine, "works", "current", "5");
      await on(machine, "roll_back_to_npm", prefix);
      await machine.reboot();
      await on(machine, "works", "released", "7");
      await machine.crash();
    }
  },

  /**
   * The npm package is installed on a machine with Node from snap, no CA bundle, and an address that comes up
   * late.
   */
  async unusual(fresh) {
    const machine = await fresh();
    await on(machine, "unusual_machine");
    await machine.reboot();
    await on(machine, "late_address");
    await machine.crash();
  },

  /** The installer takes over a host that was installed by hand. */
  async takeover(fresh) {
    const machine = await fresh();
    await on(machine, "takeover");
    await machine.crash();
  },

  hosts,
  equal,
  names,
  access,
  production,
};

const chosen = Object.entries(STORIES).filter(([name]) => name === (values.only ?? name));
if (chosen.length === 0) throw new Error(`--only takes one of ${Object.keys(STORIES).join(", ")}.`);
const layers = new Layers(values.cache);
const packages = { released: await layers.packages(COMMITS.at(-1)), current: await layers.archive() };
if (values.machines === undefined) {
  for (const [name, story] of chosen) {
    const npm = name === "unusual" && { npm: await layers.packages() };
    const older = [equal, access].includes(story) && { older: await layers.packages(BEFORE_STORED_TOKENS) };
    const servers = story === production && {
      servers: await layers.unpacked("servers", "nginx", "prometheus"),
    };
    await story(await createMachines(layers, { ...packages, ...npm, ...older, ...servers }));
    console.log(`The story ${name} has passed.`);
  }
  process.exit(0);
}
const fresh = await createMachines(layers, packages);
for (const { enter } of await Promise.all(Array.from({ length: Number(values.machines) }, fresh))) {
  run("/", enter, "use-packages", "current");
  console.log(enter);
}
console.log(`Each of these programs runs a command or a shell on its machine. machine-N has the address 10.0.0.N, and all share /disk.
There, \`use-packages released\` installs the last release, and \`systemctl reboot\` works. To remove the machines: kill ${process.pid}`);

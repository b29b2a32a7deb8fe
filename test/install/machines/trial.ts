/**
 * Installs the release archive in containers that run real systemd. The stages and their checks are in the
 * shell scripts.
 *
 * `--only STORY` runs one scenario. `--machines N` just starts fresh machines, which run until this process
 * is killed. `--cache FOLDER` keeps Debian and the packages between runs.
 */
import { parseArgs } from "node:util";
import { BEFORE_STORED_TOKENS, commitOf, LAST_RELEASE } from "../../release/releases.ts";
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
  /** Installs a server, reboots it, crashes it, and restores it on another machine. */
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
   * Checks that the backup job fails if it can't save the server's settings. Then installs a backup job on a
   * second machine, and checks it after a reboot.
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
   * Installs the last release with npm, once under /usr/local and once under /usr. Upgrades the server,
   * backup job and pool to the release archive, reboots, and then rolls them back.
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
   * Installs the npm package on a machine that gets Node from snap, has no CA bundle, and is assigned its IP
   * address late during boot.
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
const packages = { released: await layers.packages(commitOf(LAST_RELEASE)), current: await layers.archive() };
if (values.machines === undefined) {
  for (const [name, story] of chosen) {
    const npm = name === "unusual" && { npm: await layers.packages() };
    const older = [equal, access].includes(story) && {
      older: await layers.packages(commitOf(BEFORE_STORED_TOKENS)),
    };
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

/** Runs containers with real systemd on an isolated network. They are destroyed when this process exits. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { killOnExit } from "../../support/children.ts";
import { eventually } from "../../support/eventually.ts";
import { addGuest, type Layers, run } from "./layers.ts";

export interface Container {
  /** The hostname. The Nth machine is called `machine-N`, and has the address 10.0.0.N. */
  readonly name: string;
  /** The path of a script that runs its arguments on the machine. Without arguments, it opens a shell. */
  readonly enter: string;
  reboot(): Promise<void>;
  /** Kills all of the machine's processes. Unlike a power loss, this doesn't discard unsynced writes. */
  crash(): Promise<void>;
  /** Boots a stopped machine, and resolves once systemd has started all services. */
  boot(): Promise<void>;
}

const BOOT_MS = 300_000;
/** The exit code of systemd-nspawn when the machine requests a reboot. */
const REBOOT = 133;
const MACHINES_MAX = 20;

/**
 * A script that unpacks a release archive, or installs npm packages along with Node. It bind-mounts the
 * packages to mimic `npm install -g`, which replaces them in place while services are still running.
 */
const USE_PACKAGES = `#!/bin/sh -e
test -d "/opt/packages/$1/lib"
if test -f "/opt/packages/$1/release.tar"; then exec tar -C /usr/local -xf "/opt/packages/$1/release.tar"; fi
test -e /usr/local/bin/node || cp /trial/node /usr/local/bin/
modules=/usr/local/lib/node_modules
mkdir -p $modules
if mountpoint -q $modules; then umount --lazy $modules; fi
sed -i "\\| $modules |d" /etc/fstab
echo "/opt/packages/$1/lib/node_modules $modules none bind 0 0" >>/etc/fstab
systemctl daemon-reload
mount $modules
cp -d --remove-destination /opt/packages/"$1"/bin/* /usr/local/bin/
`;

function write(path: string, text: string, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode });
}

/**
 * Creates a child cgroup in each hierarchy that systemd writes to, and returns their paths. The first is the
 * cgroup v2 one.
 */
function createGroups(): readonly string[] {
  const own = (pattern: RegExp) => pattern.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1] ?? "";
  const parents = existsSync("/sys/fs/cgroup/cgroup.procs")
    ? [own(/^0::(.*)/m)]
    : [`unified${own(/^0::(.*)/m)}`, `systemd${own(/:name=systemd:(.*)/)}`];
  const groups = parents.map((parent) => join("/sys/fs/cgroup", parent, `troika-${randomUUID()}`));
  for (const group of groups) mkdirSync(group);
  return groups;
}

/**
 * Starts a watchdog that removes the machines when this process exits, even on SIGKILL. It retries, because a
 * cgroup can't be removed until its processes have exited.
 */
function removeAfterUs(work: string, groups: readonly string[]): void {
  const script = `read _
echo 1 >"$1/cgroup.kill"
for _ in $(seq 100); do find "$@" -depth -type d -delete; ls -d "$@" | grep . || break; sleep 0.1; done
rm -rf "$0"`;
  const args = ["-c", script, work, ...groups];
  spawn("sh", args, { detached: true, stdio: ["pipe", "ignore", "ignore"] });
}

/** Creates a network namespace with a bridge, and returns the `nsenter` arguments for entering it. */
async function createNetwork(): Promise<readonly string[]> {
  const script = "ip link add bridge0 up type bridge && echo && exec cat";
  const holder = killOnExit(spawn("unshare", ["--net", "sh", "-c", script]));
  await Promise.race([once(holder.stdout, "data"), once(holder, "exit")]);
  if (holder.exitCode !== null) throw new Error("A network with a bridge cannot be created.");
  return [`--net=/proc/${holder.pid}/ns/net`];
}

/**
 * Returns a function that starts a fresh machine. All machines share /disk. If `WEED` is set, SeaweedFS is
 * available on them.
 *
 * @param packages Package directories, by name. On a machine, `use-packages NAME` installs one.
 */
export async function createMachines(
  layers: Layers,
  packages: Readonly<Record<string, string>>,
): Promise<() => Promise<Container>> {
  const [debian, nspawn] = [await layers.debian(), join(await layers.tools(), "usr/bin/systemd-nspawn")];
  const [work, groups] = [mkdtempSync(join(layers.cache, "machines-")), createGroups()];
  removeAfterUs(work, groups);
  const [common, disk] = [join(work, "common"), join(work, "disk")];
  addGuest(common);
  mkdirSync(disk);
  write(join(common, "usr/local/bin/use-packages"), USE_PACKAGES, 0o755);
  const hosts = Array.from({ length: MACHINES_MAX }, (_, at) => `10.0.0.${at + 1} machine-${at + 1}\n`);
  write(join(common, "etc/hosts"), `127.0.0.1 localhost\n${hosts.join("")}`);
  const wants = join(common, "etc/systemd/system/multi-user.target.wants");
  mkdirSync(wants, { recursive: true });
  symlinkSync("/lib/systemd/system/systemd-networkd.service", join(wants, "systemd-networkd.service"));
  const { WEED } = process.env;
  const binds = [
    `--bind=${disk}:/disk`,
    ...Object.entries(packages).map(([name, path]) => `--bind-ro=${path}:/opt/packages/${name}`),
    ...(WEED ? [`--bind-ro=${WEED}:/usr/local/bin/weed`] : []),
  ];
  const network = await createNetwork();
  let count = 0;

  return async () => {
    const name = `machine-${++count}`;
    const [home, enter] = [join(work, `${name}.state`), join(work, name)];
    for (const directory of ["upper", "work", "root"]) mkdirSync(join(home, directory), { recursive: true });
    write(join(home, "upper/etc/hostname"), `${name}\n`);
    write(join(home, "upper/etc/machine-id"), `${randomUUID().replaceAll("-", "")}\n`);
    const address = `[Match]\nName=host0\n[Network]\nAddress=10.0.0.${count}/24\nLinkLocalAddressing=no\n`;
    write(join(home, "upper/etc/systemd/network/10-host0.network"), address);
    const init = `$(pgrep -x systemd -P "$(cat '${home}/pid')")`;
    const variables = "HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin";
    write(
      enter,
      `#!/bin/sh -e\ninit=${init}\nexec nsenter -a -t "$init" env -i ${variables} "\${@:-bash}"\n`,
      0o755,
    );
    const script = [
      ...groups.map((group) => `mkdir '${group}'/$$ && echo $$ >'${group}'/$$/cgroup.procs`),
      "echo $$ >pid",
      "mount -t tmpfs tmpfs /run",
      `mount -t overlay overlay -o 'lowerdir=${common}:${debian},upperdir=upper,workdir=work' root`,
      'exec "$@"',
    ].join("\n");
    const flags = "--quiet --boot --register=no --keep-unit --console=passive --resolv-conf=off -D root";
    const command = [nspawn, ...flags.split(" "), `--machine=${name}`, "--network-bridge=bridge0", ...binds];
    let child: ChildProcess;

    function launch(): void {
      const args = [...network, "unshare", "--mount", "sh", "-ec", script, "sh", ...command];
      child = killOnExit(spawn("nsenter", args, { cwd: home, stdio: ["ignore", "ignore", "inherit"] }));
      child.once("exit", (code) => code === REBOOT && launch());
    }

    async function untilBooted(): Promise<void> {
      const hasBooted = async () => {
        const { stdout } = await promisify(execFile)(enter, ["systemctl", "is-system-running"]).catch(
          (error) => error,
        );
        return /^(running|degraded)$/m.test(stdout);
      };
      const program = { hasExited: () => child.exitCode !== null, output: () => "" };
      await eventually(`${name} has booted`, hasBooted, BOOT_MS, program);
    }

    /** Sends a signal to the machine's systemd, and waits for the container to exit. */
    async function end(signal: NodeJS.Signals): Promise<void> {
      const ended = once(child, "exit");
      process.kill(Number(run(home, "sh", "-c", `echo ${init}`)), signal);
      await ended;
    }

    const boot = () => Promise.resolve().then(launch).then(untilBooted);
    await boot();
    return { name, enter, boot, crash: () => end("SIGKILL"), reboot: () => end("SIGINT").then(untilBooted) };
  };
}

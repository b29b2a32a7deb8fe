/**
 * Installs the packed files under a real systemd, in virtual machines without a network. `guest.sh` has the steps and their checks.
 * Arguments: `--cache FOLDER` keeps Debian between runs, and `--old FILE` adds an upgrade from that package and a rollback to it.
 * `--from STAGE` continues a run that has stopped, with its packages and disks.
 */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  appendFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { INSTALLATION } from "../../../process/installation.ts";

const PACKAGES = "systemd,dbus,udev,sudo,libstdc++6,libatomic1,iproute2,curl,ca-certificates";
const BOOT_MS = 3_600_000;
const CONFIRMED_BEFORE_KILL = 12;
const UNIT = `[Unit]
After=multi-user.target
SuccessAction=poweroff
FailureAction=poweroff
[Service]
ExecStart=/bin/bash /trial/guest.sh
Environment=HOME=/root
StandardOutput=file:/dev/ttyS0
`;

const { values } = parseArgs({
  options: { cache: { type: "string" }, old: { type: "string" }, from: { type: "string" } },
});
const cache = resolve(values.cache ?? join(homedir(), ".cache", "troika-vm"));
const work = join(cache, "run");
const root = join(work, "root");

function run(cwd: string, program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });
}

function cached(name: string, fill: (folder: string) => unknown): string {
  if (!existsSync(join(cache, name))) {
    fill(join(work, name));
    renameSync(join(work, name), join(cache, name));
  }
  return join(cache, name);
}

/** This kernel needs no initrd. */
function fetchKernel(folder: string): void {
  const [name = ""] =
    /linux-image-\d\S+/.exec(run(work, "apt-cache", "depends", "linux-image-cloud-amd64")) ?? [];
  run(work, "apt-get", "download", name);
  run(work, "dpkg-deb", "-x", ...globSync("*.deb", { cwd: work }), folder);
}

/** npm runs outside the guest, which is slow and has no network. */
function buildRoot(): void {
  const debian = cached("root", (folder) =>
    run(work, "debootstrap", "--variant=minbase", `--include=${PACKAGES}`, "bookworm", folder),
  );
  run(work, "cp", "-a", debian, root);
  cpSync(process.execPath, join(root, "usr/local/bin/node"));
  run(INSTALLATION, "npm", "pack", "--silent", "--pack-destination", work);
  run(INSTALLATION, process.execPath, "scripts/build-pool.ts", work);
  const install = (...args: readonly string[]) =>
    run(work, "npm", "install", "--prefer-offline", "--no-audit", "--loglevel=error", ...args);
  install("-g", "--prefix", join(root, "usr/local"), ...globSync(join(work, "*.tgz")));
  if (values.old !== undefined) install("--prefix", join(root, "opt/troika"), resolve(values.old));
  for (const name of ["mul.wasm", "mul.groth16.zkey"])
    cpSync(join(INSTALLATION, "test/circuits/made/bn128", name), join(root, "trial", name));
  writeFileSync(join(root, "etc/systemd/system/trial.service"), UNIT);
  writeFileSync(join(root, "etc/hostname"), "vm\n");
  writeFileSync(join(root, "etc/hosts"), "127.0.0.1 localhost vm\n127.0.0.9 queue.example.com\n");
  writeFileSync(join(root, "etc/machine-id"), "0123456789abcdef0123456789abcdef\n");
}

function freshMachine(): void {
  for (const name of ["guest.sh", "uploads.mjs"])
    cpSync(join(import.meta.dirname, name), join(root, "trial", name));
  rmSync(join(work, "system.img"), { force: true });
  run(work, "mkfs.ext4", "-q", "-E", "lazy_itable_init=0", "-d", root, "system.img", "20G");
}

/** Runs one function of `guest.sh`. The machine is killed when the guest has confirmed enough uploads, and later guests get their list. */
async function boot(kernel: string, stage: string): Promise<void> {
  console.log(`== ${stage}`);
  // A kill loses the guest's cache, but never this machine's, so qemu need not sync the images.
  const disks = ["system", "backup", "confirmed"].map(
    (name, at) =>
      `-drive file=${name}.img,if=none,id=${name},format=raw,cache=unsafe -device nvme-ns,drive=${name},nsid=${at + 1}`,
  );
  // With -icount, the guest's clock follows its instructions, so nothing times out on a busy machine.
  const flags = `-accel tcg -icount shift=0,sleep=off -cpu Westmere -m 3G -nic none -display none -monitor none -serial stdio -no-reboot -device nvme,serial=1 ${disks.join(" ")}`;
  const line = `root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=-1 mitigations=off nvme_core.io_timeout=4000 init=/lib/systemd/systemd systemd.mask=serial-getty@ttyS0.service systemd.mask=e2scrub_reap.service systemd.wants=trial.service systemd.setenv=STAGE=${stage}`;
  const qemu = spawn("qemu-system-x86_64", [...flags.split(" "), "-kernel", kernel, "-append", line], {
    cwd: work,
    stdio: ["ignore", "pipe", "inherit"],
    timeout: BOOT_MS,
  });
  const closed = once(qemu, "close");
  const confirmed: string[] = [];
  let hasPassed = false;
  for await (const text of createInterface(qemu.stdout)) {
    console.log(text);
    hasPassed ||= text.includes(`PASSED ${stage}`);
    if (/^CONFIRMED .*\.$/.test(text) && confirmed.push(text) === CONFIRMED_BEFORE_KILL)
      hasPassed = qemu.kill("SIGKILL");
  }
  await closed;
  if (!hasPassed) throw new Error(`The stage ${stage} has failed. Its disks are in ${work}.`);
  if (confirmed.length > 0) appendFileSync(join(work, "confirmed.img"), confirmed.join("\n"));
}

if (process.getuid?.() !== 0) throw new Error("debootstrap needs root.");
const stages = ["first_day", "after_reboot", "after_kill", "restore", ...(values.old ? ["upgrade"] : [])];
const first = stages.indexOf(values.from ?? "first_day");
if (first < 0) throw new Error(`--from takes one of ${stages.join(", ")}.`);
if (first === 0) {
  rmSync(work, { recursive: true, force: true });
  mkdirSync(work, { recursive: true });
  buildRoot();
  run(work, "mkfs.ext4", "-q", "backup.img", "2G");
  writeFileSync(join(work, "confirmed.img"), "\n".repeat(4_096));
}
const [kernel = ""] = globSync(join(cached("kernel", fetchKernel), "boot/vmlinuz-*"));
for (const stage of stages.slice(first)) {
  if (!stage.startsWith("after_")) freshMachine();
  await boot(kernel, stage);
}
rmSync(work, { recursive: true });
console.log(`These stages have passed: ${stages.slice(first).join(", ")}.`);

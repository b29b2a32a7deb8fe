/**
 * Cuts the power to a virtual machine during uploads, and checks that everything the server acknowledged has
 * survived. A container can't test this, because its writes survive in the host's page cache.
 * `--cache FOLDER` keeps Debian and the packages between runs.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, cpSync, globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { killOnExit } from "../../support/children.ts";
import { addGuest, Layers, run } from "./layers.ts";

const BOOT_MS = 3_600_000;
const CONFIRMED_BEFORE_KILL = 12;
const UNIT = `[Unit]
After=multi-user.target
SuccessAction=poweroff
FailureAction=poweroff
[Service]
# The pipe keeps programs from treating the console as a terminal.
ExecStart=/bin/bash -c '/bin/bash /trial/guest.sh $STAGE | cat; sleep 1'
Environment=HOME=/root
StandardOutput=file:/dev/ttyS0
`;

const { values } = parseArgs({ options: { cache: { type: "string" } } });
const layers = new Layers(values.cache);
const work = layers.scratch();

/** Downloads Debian's cloud kernel, which boots without an initrd, and returns its path. */
async function fetchKernel(): Promise<string> {
  const [name = ""] =
    /linux-image-\d\S+/.exec(run(work, "apt-cache", "depends", "linux-image-cloud-amd64")) ?? [];
  return globSync(join(await layers.unpacked("kernel", name), "boot/vmlinuz-*"))[0] ?? "";
}

async function createDisks(): Promise<void> {
  const root = join(work, "root");
  run(work, "cp", "-a", await layers.debian(), root);
  const current = await layers.archive();
  cpSync(join(current, "lib"), join(root, "opt/packages/current/lib"), { recursive: true });
  run(current, "tar", "-C", join(root, "usr/local"), "-xf", "release.tar");
  addGuest(root);
  writeFileSync(join(root, "etc/systemd/system/trial.service"), UNIT);
  writeFileSync(join(root, "etc/hostname"), "vm\n");
  writeFileSync(join(root, "etc/hosts"), "127.0.0.1 localhost vm\n");
  writeFileSync(join(root, "etc/machine-id"), "0123456789abcdef0123456789abcdef\n");
  run(work, "mkfs.ext4", "-q", "-E", "lazy_itable_init=0", "-d", root, "system.img", "20G");
  writeFileSync(join(work, "confirmed.img"), "\n".repeat(4_096));
}

/**
 * Boots the VM and runs one function from `guest.sh`. Kills the VM once the server has acknowledged enough
 * uploads, and records those uploads so that the next boot can check them.
 */
async function boot(kernel: string, stage: string): Promise<void> {
  console.log(`== ${stage}`);
  // `cache=unsafe` is fine here. Killing QEMU discards the guest's page cache but not this machine's, so the
  // disk images don't need to be synced.
  const disks = ["system", "confirmed"].map(
    (name, at) =>
      `-drive file=${name}.img,if=none,id=${name},format=raw,cache=unsafe -device nvme-ns,drive=${name},nsid=${at + 1}`,
  );
  // With -icount, the guest's clock advances by instruction count instead of real time, so nothing times out
  // on a busy machine.
  const flags = `-accel tcg -icount shift=0,sleep=off -cpu Westmere -m 3G -nic none -display none -monitor none -serial stdio -no-reboot -device nvme,serial=1 ${disks.join(" ")}`;
  const line = `root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=-1 mitigations=off nvme_core.io_timeout=4000 init=/lib/systemd/systemd systemd.mask=serial-getty@ttyS0.service systemd.mask=e2scrub_reap.service systemd.wants=trial.service systemd.setenv=STAGE=${stage}`;
  const qemu = spawn("qemu-system-x86_64", [...flags.split(" "), "-kernel", kernel, "-append", line], {
    cwd: work,
    stdio: ["ignore", "pipe", "inherit"],
    timeout: BOOT_MS,
  });
  killOnExit(qemu);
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
  if (!hasPassed) throw new Error(`The stage ${stage} has failed.`);
  if (confirmed.length > 0) appendFileSync(join(work, "confirmed.img"), confirmed.join("\n"));
}

await createDisks();
const kernel = await fetchKernel();
for (const stage of ["before_power_loss", "after_power_loss"]) await boot(kernel, stage);
console.log("The server has kept all that it had confirmed.");

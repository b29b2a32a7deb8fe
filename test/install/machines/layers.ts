/**
 * Builds the file system layers of the trial machines. Each is built once, and stored in a cache that several
 * runs can share.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
} from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { INSTALLATION } from "../../../process/installation.ts";
import { DAY_MS } from "../../../src/config/variables.ts";
import { buildArchive } from "../../support/archive.ts";
import { checkOut } from "../../support/checkout.ts";
import { removeOnExit } from "../../support/children.ts";

const PACKAGES = "systemd,dbus,udev,sudo,libstdc++6,libatomic1,iproute2,curl,ca-certificates";

export function run(cwd: string, program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });
}

/** Returns a hash of the source files that the packages are built from. */
function sourcesHash(): string {
  const list = [
    "ls-files",
    "-z",
    "--cached",
    "--others",
    "--exclude-standard",
    ":!test",
    ":!bench",
    ":!*.md",
  ];
  const hash = createHash("sha256");
  for (const name of run(INSTALLATION, "git", ...list)
    .split("\0")
    .sort())
    if (statSync(join(INSTALLATION, name), { throwIfNoEntry: false })?.isFile())
      hash.update(name).update(readFileSync(join(INSTALLATION, name)));
  return hash.digest("hex").slice(0, 12);
}

export class Layers {
  readonly cache: string;

  constructor(cache = join(homedir(), ".cache", "troika-machines")) {
    if (process.getuid?.() !== 0) throw new Error("This trial needs root.");
    this.cache = resolve(cache);
    mkdirSync(this.cache, { recursive: true });
  }

  /** Creates a temporary directory, which is removed when this process exits. */
  scratch(): string {
    return removeOnExit(mkdtempSync(join(this.cache, "run-")));
  }

  async #cached(name: string, fill: (directory: string, scratch: string) => unknown): Promise<string> {
    const path = join(this.cache, name);
    if (existsSync(path)) return path;
    console.log(`Building ${path}`);
    const scratch = this.scratch();
    await fill(join(scratch, name), scratch);
    if (!existsSync(path)) renameSync(join(scratch, name), path);
    return path;
  }

  /** Downloads and unpacks Debian packages, without installing them on this machine. */
  unpacked(name: string, ...packages: readonly string[]): Promise<string> {
    return this.#cached(name, (directory, scratch) => {
      run(scratch, "apt-get", "download", ...packages);
      for (const file of globSync("*.deb", { cwd: scratch })) run(scratch, "dpkg-deb", "-x", file, directory);
    });
  }

  tools(): Promise<string> {
    return this.unpacked("tools", "debootstrap", "systemd-container");
  }

  async debian(): Promise<string> {
    const tools = await this.tools();
    const debootstrap = [`DEBOOTSTRAP_DIR=${tools}/usr/share/debootstrap`, `${tools}/usr/sbin/debootstrap`];
    return this.#cached("debian", (directory, scratch) =>
      run(
        scratch,
        "env",
        ...debootstrap,
        "--variant=minbase",
        `--include=${PACKAGES}`,
        "bookworm",
        directory,
      ),
    );
  }

  /** Returns the name of a layer that is built from this checkout, and removes outdated ones. */
  #ofCheckout(): string {
    for (const path of globSync(join(this.cache, "checkout-*")))
      if (statSync(path).mtimeMs < Date.now() - DAY_MS) rmSync(path, { recursive: true });
    return `checkout-${sourcesHash()}`;
  }

  /**
   * Returns a directory that contains this checkout's `release.tar`. The scenarios read the version and load
   * the client from its `lib/node_modules/troika`.
   */
  archive(): Promise<string> {
    return this.#cached(`${this.#ofCheckout()}-archive`, async (directory, scratch) => {
      const troika = join(directory, "lib/node_modules/troika");
      mkdirSync(troika, { recursive: true });
      renameSync(await buildArchive(scratch), join(directory, "release.tar"));
      const excluded = ["bin", "build", "circuits"].map((name) => `--exclude=${name}`);
      run(directory, "tar", "-xf", "release.tar", "-C", troika, "--strip-components=2", ...excluded);
    });
  }

  /**
   * Installs both packages of this checkout, or of `commit`, with `npm install -g`, and returns the prefix
   * directory. It also contains the tarballs, npm and npm's cache, so that a machine can install them without
   * a registry.
   */
  packages(commit?: string): Promise<string> {
    return this.#cached(`${commit ?? this.#ofCheckout()}-npm`, async (directory, scratch) => {
      const sources =
        commit === undefined
          ? INSTALLATION
          : fileURLToPath(new URL("..", (await checkOut(commit, console.log, true)).entry));
      mkdirSync(directory);
      run(sources, "npm", "pack", "--silent", "--pack-destination", directory);
      run(sources, process.execPath, "scripts/build-pool.ts", directory);
      const flags = [
        "--prefix",
        directory,
        "--cache",
        join(directory, "npm-cache"),
        "--no-audit",
        "--loglevel=error",
      ];
      run(scratch, "npm", "install", "-g", ...flags, ...globSync(join(directory, "*.tgz")));
      const npm = realpathSync(run(scratch, "sh", "-c", "command -v npm").trim());
      cpSync(join(npm, "../.."), join(directory, "npm"), { recursive: true });
    });
  }
}

/**
 * Copies `guest.sh` and its supporting files into a machine's root. The Node binary for the test clients is
 * kept off the PATH.
 */
export function addGuest(root: string): void {
  cpSync(process.execPath, join(root, "trial/node"));
  for (const name of globSync("*.{sh,mjs}", { cwd: import.meta.dirname }))
    cpSync(join(import.meta.dirname, name), join(root, "trial", name));
  for (const name of ["mul.wasm", "mul.groth16.zkey"])
    cpSync(join(INSTALLATION, "test/circuits/made/bn128", name), join(root, "trial", name));
}

/** Deletes other versions of Troika that were unpacked next to this one, unless they are still in use. */
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { describeError } from "../../process/system-error.ts";
import { requireProtected } from "../system/ownership.ts";
import { pathsIn } from "../system/paths.ts";
import { print, warn } from "../terminal/output.ts";

/**
 * Matches the directory that a release archive unpacks to. It doesn't match `lib/troika`, where other
 * installations keep their copy of Node.
 */
const VERSION_DIRECTORY = /^troika-\d+\.\d+\.\d+(-[\w.]+)?-(x64|arm64)-[\da-f]{8}$/;
const UNIT_DIRECTORIES = [
  "etc/systemd/system",
  "run/systemd/system",
  "run/systemd/transient",
  "usr/local/lib/systemd/system",
  "usr/lib/systemd/system",
  "lib/systemd/system",
];
const UNPACKING_MS_MAX = 3_600_000;
/** The size limit for files that we search. Launchers and units are smaller than this. */
const TEXT_BYTES_MAX = 64 * 1024;
/**
 * Errors that are safe to ignore, because files and processes can disappear during the search and symlinks
 * may dangle.
 */
const ABSENT = ["ENOENT", "ESRCH", "ENOTDIR", "ELOOP", "EINVAL"];

/**
 * Runs `read`, and returns undefined if the file is gone. Other errors abort the cleanup, because the unread
 * file might refer to a version.
 */
function unlessAbsent<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch (error) {
    if (ABSENT.includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}

/**
 * Yields the link targets and the text of all files at or below `path`. Links to directories are followed
 * only at the top.
 */
function* textsAt(path: string, isTop = true): Generator<string | undefined> {
  const target = unlessAbsent(() => readlinkSync(path));
  yield target;
  const stats = unlessAbsent(() => statSync(path));
  if (stats?.isFile() && stats.size <= TEXT_BYTES_MAX) yield unlessAbsent(() => readFileSync(path, "latin1"));
  if (stats?.isDirectory() && (isTop || target === undefined))
    for (const name of unlessAbsent(() => readdirSync(path)) ?? []) yield* textsAt(join(path, name), false);
}

/** Yields the program and the arguments of each process. */
function* textsOfProcesses(root: string): Generator<string | undefined> {
  const proc = join(root, "proc");
  // This fails if /proc isn't mounted, in which case all versions would seem unused.
  statSync(join(proc, "self"));
  for (const pid of readdirSync(proc).filter((name) => /^\d+$/.test(name))) {
    yield unlessAbsent(() => readFileSync(join(proc, pid, "cmdline"), "latin1"));
    try {
      yield readlinkSync(join(proc, pid, "exe"));
    } catch {
      // In a container, even root may be unable to read another user's exe link. We still find Troika's
      // processes by their arguments.
    }
  }
}

/**
 * Checks whether tar may still be extracting this version. It would look unused, because package.json and the
 * launchers come last in the archive.
 */
function isBeingUnpacked(path: string): boolean {
  return !existsSync(join(path, "package.json")) && statSync(path).ctimeMs > Date.now() - UNPACKING_MS_MAX;
}

/**
 * Returns the other versions next to `installation` that no launcher, unit, pool setting or process mentions.
 */
function unusedVersions(root: string, installation: string): readonly string[] {
  const lib = dirname(installation);
  const others = readdirSync(lib, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name)
    .filter((name) => VERSION_DIRECTORY.test(name) && name !== basename(installation))
    .filter((name) => !isBeingUnpacked(join(lib, name)));
  if (others.length === 0) return [];
  const searchPaths = [
    join(lib, "../bin"),
    join(root, "usr/local/bin"),
    pathsIn(root).poolSettings,
    ...UNIT_DIRECTORIES.map((path) => join(root, path)),
  ];
  const texts = [
    ...[...new Set(searchPaths)].flatMap((path) => [...textsAt(path)]),
    ...textsOfProcesses(root),
  ];
  return others.filter((name) => !texts.some((text) => text?.includes(name))).map((name) => join(lib, name));
}

/** Runs `action`, and turns a failure into a warning, because the installation has already succeeded. */
function orWarn<Value>(action: () => Value): Value | undefined {
  try {
    return action();
  } catch (error) {
    warn(`an old version was not deleted: ${describeError(error)}`);
    return undefined;
  }
}

export function deleteOldVersions(root: string, installation: string): void {
  for (const path of orWarn(() => unusedVersions(root, installation)) ?? [])
    orWarn(() => {
      requireProtected(path);
      rmSync(path, { recursive: true });
      print(`  Deleted ${path}`);
    });
}

/**
 * Prevents a service from escalating its privileges through commands that run as root. A service can replace
 * any entry in its directory with a symlink at any time, so checking for links would be racy. Instead, root
 * switches to the service's user while working in that directory.
 */
import { existsSync, lstatSync, readlinkSync, type Stats, statSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { Problem } from "../../process/problem.ts";
import { PATHS } from "./paths.ts";

/** The lowest UID for human users. `useradd --system` assigns lower ones to services. */
const FIRST_PERSON_UID = 1_000;
/** GIDs below this are for groups of human users, such as `staff` and `users`. */
const FIRST_SERVICE_GID = 101;
export const NO_GROUP = 65_534;
const LINKS_MAX = 40;
const [STICKY, GROUP_WRITES, OTHERS_WRITE] = [0o1000, 0o020, 0o002];

interface Entry {
  readonly path: string;
  readonly stats: Stats;
  readonly isTarget: boolean;
}

/** Yields each existing directory, symlink and file that the kernel traverses to resolve `target`. */
export function* entriesTo(target: string, links = 0): Generator<Entry> {
  if (links > LINKS_MAX)
    throw new Problem(`${target} has too many levels of symbolic links. Check it for a loop.`);
  let path = "/";
  for (const name of resolve(target).split("/")) {
    path = join(path, name);
    const stats = lstatSync(path, { throwIfNoEntry: false });
    if (stats === undefined) return;
    yield { path, stats, isTarget: path === resolve(target) };
    if (stats.isSymbolicLink())
      return yield* entriesTo(resolve(dirname(path), readlinkSync(path), relative(path, target)), links + 1);
    if (!stats.isDirectory()) return;
  }
}

function isService(uid: number): boolean {
  if ([0, process.getuid?.(), Number(process.env.SUDO_UID)].includes(uid)) return false;
  return uid < FIRST_PERSON_UID || uid === statSync(PATHS.host, { throwIfNoEntry: false })?.uid;
}

function isWritableByService({ mode, gid }: Stats): boolean {
  if (mode & OTHERS_WRITE) return true;
  if (!(mode & GROUP_WRITES) || gid < FIRST_SERVICE_GID) return false;
  return gid < FIRST_PERSON_UID || gid === statSync(PATHS.host, { throwIfNoEntry: false })?.gid;
}

/**
 * Whether we are root on a machine with other users to guard against. In a container, root may be the only
 * user, even if another UID owns or can write to its volume.
 */
export function isRootAmongOthers(): boolean {
  if (process.platform !== "linux" || process.geteuid?.() !== 0) return false;
  return process.env.SUDO_UID !== undefined || existsSync(PATHS.hosts);
}

/**
 * Whether root must distrust `path`. That is the case if any of its components belongs to someone other than
 * root or the sudo user, or if it doesn't exist, since another user could still create it.
 */
export function isForeignToRoot(path: string): boolean {
  if (!isRootAmongOthers()) return false;
  const own = [0, Number(process.env.SUDO_UID)];
  return !existsSync(path) || [...entriesTo(path)].some(({ stats }) => !own.includes(stats.uid));
}

function unsafePathError(path: string, open: Entry): Problem {
  return new Problem(
    `${path} isn't safe to use as root, because a service could change ${open.path}. Use another location, or restrict this one to root with chown -R and chmod -R go-w.`,
  );
}

/**
 * When running as root, returns the stats of the first component of `path` that a service owns.
 * @throws {Problem} If there is none, but a service could create one after this check.
 */
export function serviceEntryTo(path: string): Stats | undefined {
  if (process.platform !== "linux" || process.geteuid?.() !== 0) return undefined;
  const entries = [...entriesTo(path)];
  const owner = entries.find(({ stats }) => isService(stats.uid))?.stats;
  if (owner !== undefined || !isRootAmongOthers()) return owner;
  // In a sticky directory such as /tmp, a service can't replace entries, but it can create a missing one.
  const unfinished = entries.at(-1)?.isTarget ? -1 : entries.length - 1;
  const open = entries.find(
    ({ stats }, at) =>
      stats.isDirectory() && isWritableByService(stats) && (at === unfinished || !(stats.mode & STICKY)),
  );
  if (open !== undefined) throw unsafePathError(path, open);
  return undefined;
}

/**
 * Throws if we are root and a service controls `directory`. Use this for commands that spawn other programs,
 * which could regain root privileges under {@link asOwnerOf}.
 */
export function refuseRootIn(directory: string): void {
  if (!isRootAmongOthers()) return;
  const owner = serviceEntryTo(directory);
  if (owner !== undefined)
    throw new Problem(
      `Root can't safely work in ${directory}, because a service can change it. Start that service, or run the command as its user, with \`sudo -u '#${owner.uid}'\`.`,
    );
}

/**
 * Runs `action`, as the service's user if we are root and a service controls `path`. This changes the entire
 * process's effective user, so nothing else may run concurrently.
 */
export async function asOwnerOf<Result>(
  path: string,
  action: () => Result | Promise<Result>,
): Promise<Result> {
  const owner = serviceEntryTo(path);
  if (owner === undefined) return action();
  const posix = process as Required<NodeJS.Process>;
  const [groups, gid] = [posix.getgroups(), posix.getegid()];
  try {
    posix.setgroups([]);
    posix.setegid(owner.gid || NO_GROUP);
    posix.seteuid(owner.uid);
    return await action();
  } finally {
    posix.seteuid(0);
    posix.setegid(gid);
    posix.setgroups(groups);
  }
}

/** Throws a {@link Problem} if a service could modify or replace `path`. */
export function requireProtected(path: string): void {
  const entries = [...entriesTo(path)];
  const open = entries.find(({ stats }, at) => {
    if (isService(stats.uid)) return true;
    // In a sticky directory such as /tmp, only an entry's owner can replace it.
    if (stats.isSymbolicLink() || (stats.mode & STICKY && at < entries.length - 1)) return false;
    return isWritableByService(stats);
  });
  if (open !== undefined) throw unsafePathError(path, open);
}

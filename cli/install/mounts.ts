/**
 * Checks that a backup's disk is mounted. Otherwise the backup would be written to the system disk, and be
 * lost with the server.
 */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { Problem } from "../../process/problem.ts";

const covers = (directory: string, path: string): boolean => `${path}/`.startsWith(join(directory, "/"));

export function realPath(path: string): string {
  // The trailing "/." triggers the automounter, if there is one.
  return existsSync(`${path}/.`) ? realpathSync(path) : join(realPath(dirname(path)), basename(path));
}

/** Returns the innermost mount point that contains `path`, according to a table in fstab format. */
function mountPointIn(table: string, path: string): string {
  const text = existsSync(table) ? readFileSync(table, "utf8") : "";
  return Array.from(
    text.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*?)\/?[ \t]+(?!autofs)\S/gm),
    ([, point = ""]) =>
      point.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8))),
  ).reduce((best, point) => (covers(point, path) && point.length > best.length ? point : best), "/");
}

export function mountOf(root: string, path: string): string {
  return mountPointIn(join(root, "proc/self/mounts"), realPath(path));
}

/**
 * Returns the mount point of `directory`.
 * @throws {Problem} If the directory belongs on a disk that isn't mounted.
 */
export function requireMounted(root: string, directory: string): string {
  const mount = mountOf(root, directory);
  const usual = ["mnt", "media"]
    .map((name) => join(root, name))
    .filter((mountPoint) => covers(mountPoint, directory));
  const expected = [mountPointIn(join(root, "etc/fstab"), directory), ...usual];
  if (expected.some((mountPoint) => mountPoint.length > mount.length))
    throw new Problem(
      `The disk for ${directory} is not mounted. Mount it, list it in /etc/fstab, and rerun the command.`,
    );
  return mount;
}

/** Puts a file of a circuit where provers can download it. */
import { copyFileSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { addresses } from "../../process/addresses.ts";
import { Problem } from "../../process/problem.ts";
import { requireRunning, runningAt } from "../commands/running.ts";
import { type Target, urlOf } from "../commands/target.ts";
import { localFilesDirectory, localFileUrl } from "../local-cluster/local-files.ts";
import { isUrl, type Source } from "./source.ts";

/** A local cluster serves a file of this machine itself. */
export async function publish(
  { given, path, sha256, bytes }: Source,
  target: Target,
  stateRoot: string,
): Promise<{ url: string; sha256: string; bytes: number }> {
  if (isUrl(given)) return { url: given, sha256, bytes };
  const address = urlOf(target);
  const local =
    address === undefined
      ? requireRunning(stateRoot, target.replicas)
      : runningAt(stateRoot, addresses("The address", address));
  if (local === undefined) {
    throw new Problem(
      `${given} is a file on this machine, and provers of the cluster at ${address} cannot download it: upload it, for example to a bucket, and give its URL.`,
    );
  }
  const directory = localFilesDirectory(dirname(local.log_directory));
  mkdirSync(directory, { recursive: true });
  copyFileSync(path, join(directory, sha256));
  return { url: localFileUrl(local.router_url, sha256), sha256, bytes };
}

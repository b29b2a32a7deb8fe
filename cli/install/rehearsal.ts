/**
 * Keeps a restore rehearsal away from production's bucket and backups, including in later runs of the
 * installer.
 */
import { Problem, UsageProblem } from "../../process/problem.ts";
import { urlHost } from "../host-settings/public-names.ts";
import type { InstallRecord } from "../hosts/record.ts";
import type { Texts } from "./host-files.ts";
import type { Found } from "./inspect.ts";
import type { InstallOptions } from "./options.ts";
import { bucketOf } from "./restore.ts";

/**
 * Returns whether this run installs or updates a rehearsal. A server can never switch between rehearsal and
 * production.
 */
export function isRehearsal({ type, paths, record }: Found, options: InstallOptions): boolean {
  const [isRecorded, isRequested] = [record?.rehearsal !== undefined, options.rehearsal === true];
  if (options.restore === undefined) return isRecorded;
  if (type === "empty" || isRecorded === isRequested) return isRequested;
  throw new Problem(
    isRecorded
      ? `This server is a rehearsal. To continue it, add --rehearsal. For a real restore, first stop troika.service, and move ${paths.host} and ${paths.hosts} out of the way.`
      : "This machine already has a server that isn't a rehearsal. Rehearse the restore on a spare machine.",
  );
}

export function requireRehearsalFlags({ reuseBucket, backupTo }: InstallOptions): void {
  if (reuseBucket)
    throw new UsageProblem(
      "A rehearsal can't use --reuse-bucket, because it would delete production's files. Without that flag, the files are restored to this machine's disk.",
    );
  if (backupTo !== undefined)
    throw new UsageProblem(
      "A rehearsal can't use --backup-to, because it could replace production's backups.",
    );
}

export function requireOtherBucket(rehearsal: InstallRecord["rehearsal"], variables: Texts): void {
  if (rehearsal?.bucket !== undefined && rehearsal.bucket === bucketOf(variables))
    throw new Problem(
      "S3_URL is production's bucket, whose files a rehearsal would delete. Use another bucket, or none.",
    );
}

/** Rejects production's public names, which would send the rehearsal's clients and pools to production. */
export function requireOtherNames(
  { publicName = [] }: InstallOptions,
  productionUrls: readonly string[] = [],
): void {
  const taken = productionUrls.map((url) => new URL(url).hostname);
  const shared = publicName.find((name) => name !== "localhost" && taken.includes(urlHost(name)));
  if (shared !== undefined)
    throw new UsageProblem(
      `${shared} is one of production's names. Give the rehearsal a --public-name of its own.`,
    );
}

/**
 * Reads and writes invitations. `hosts invite` creates one, and `hosts install` uses it on the new machine.
 * It contains all of the cluster's keys.
 */
import { existsSync, rmdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import * as z from "zod";
import { GITIGNORE } from "../../process/files/git-ignore.ts";
import { readText } from "../../process/files/read-json.ts";
import { Problem } from "../../process/problem.ts";
import { describeError } from "../../process/system-error.ts";
import { NODE_ID } from "../../src/api/constants.ts";
import { jsonText, pendingJoin } from "../hosts/record.ts";
import { oldCluster } from "../server/old-hosts.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { warn } from "../terminal/output.ts";
import { createDirectory } from "../tokens/token-out.ts";

const FILE = "invitation.json";
const name = z.string().regex(NODE_ID);

const invitation = z.object({
  v: z.literal(1),
  cluster_id: z.string(),
  ...pendingJoin.shape,
  replica: name,
  /** The addresses of the invited host and of the members at the time of the invitation. */
  peers: z.record(name, z.url({ protocol: /^https$/ })),
  public_names: z.array(z.string()).readonly(),
  public_port: z.int(),
  variables: z.record(z.string(), z.string()),
  authority: z.record(z.enum(["ca.pem", "ca.key", "cluster.key"]), z.string()),
  old_cluster: oldCluster.optional(),
  /**
   * The machine and directory where the invitation was created, so that we can remind the operator to delete
   * it.
   */
  written_to: z.string(),
});

export type Invitation = z.output<typeof invitation>;

export function writeInvitation(directory: string, content: Invitation): Promise<void> {
  return createDirectory(directory, { [FILE]: jsonText(content) });
}

function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // Discard the parse error, which could quote a key.
    return undefined;
  }
}

/** Reads the invitation in a directory, or returns undefined if there is none. */
export function readInvitation(directory: string): Promise<Invitation | undefined> {
  const path = join(directory, FILE);
  return asOwnerOf(path, () => {
    if (!existsSync(path)) return undefined;
    const { data } = invitation.safeParse(tryParseJson(readText(path)));
    if (data?.peers[data.replica] !== undefined) return data;
    throw new Problem(
      `${path} is truncated, damaged or from a newer release. Copy it again, or create a new invitation.`,
    );
  });
}

/** Deletes an invitation, leaving any files that `hosts invite` didn't write. */
export function removeInvitation(directory: string): Promise<void> {
  return asOwnerOf(directory, () => {
    try {
      for (const file of [FILE, GITIGNORE]) rmSync(join(directory, file), { force: true });
      rmdirSync(directory);
    } catch (error) {
      // Warn only if the invitation itself remains. The directory may contain other files, or be the working
      // directory.
      if (existsSync(join(directory, FILE)))
        warn(`${describeError(error)}. Delete ${directory} yourself, because it contains the cluster's keys`);
    }
  });
}

/**
 * Keeps a backup from filling a disk that it shares with this machine's host, which would stop the Raft log.
 * It leaves the same amount of space free as uploads do.
 */
import { existsSync, statfsSync } from "node:fs";
import { Problem } from "../../process/problem.ts";
import { StoreFull } from "../../src/files/store.ts";
import { SpaceGuard } from "../disk-store/space-guard.ts";
import { PATHS } from "../system/paths.ts";

/** Matches the reserve of a host's disk store. */
const RESERVE_BYTES = 2e9;

export class HostNeedsSpace extends Problem {}

/**
 * Checks that there is space to write `bytes` more bytes.
 * @throws {HostNeedsSpace} If the write would use the host's reserve.
 */
export type RequireSpace = (bytes: number) => void;

export function hostReserveIn(directory: string): RequireSpace {
  // Detect a shared disk by its size, because subvolumes of the same disk have different device numbers.
  if (!existsSync(PATHS.host) || statfsSync(PATHS.host).blocks !== statfsSync(directory).blocks)
    return () => {};
  const space = new SpaceGuard(directory, RESERVE_BYTES);
  return (bytes) => {
    try {
      space.require(bytes, false);
    } catch (error) {
      if (!(error instanceof StoreFull)) throw error;
      throw new HostNeedsSpace(
        `The backup failed: it would use disk space that the host needs in ${PATHS.host}. Free up space, or back up to another disk.`,
      );
    }
  };
}

/** A backup on the disk of this machine's host stops where uploads do, because a full disk would stop the Raft log. */
import { existsSync, statfsSync } from "node:fs";
import { Problem } from "../../process/problem.ts";
import { StoreFull } from "../../src/files/store.ts";
import { Room } from "../disk-store/room.ts";
import { PATHS } from "../system/paths.ts";

/** A host's disk store keeps as much. */
const RESERVE_BYTES = 2e9;

export class HostNeedsRoom extends Problem {}

/** @throws {HostNeedsRoom} unless that many more bytes may be written */
export type RequireRoom = (bytes: number) => void;

export function roomIn(folder: string): RequireRoom {
  // The sizes are compared, because the subvolumes of one disk have different device numbers.
  if (!existsSync(PATHS.host) || statfsSync(PATHS.host).blocks !== statfsSync(folder).blocks) return () => {};
  const room = new Room(folder, RESERVE_BYTES);
  return (bytes) => {
    try {
      room.require(bytes, false);
    } catch (error) {
      if (!(error instanceof StoreFull)) throw error;
      throw new HostNeedsRoom(
        `The new backup is not saved, because it would take the room that the host needs in ${PATHS.host}. Free some space, or back up to another disk.`,
      );
    }
  };
}

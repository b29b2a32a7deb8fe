/** Finds free ports for a local cluster, which uses several at fixed offsets. */

import { portState } from "../../cli/system/ports.ts";
import { freePort } from "./ports.ts";

/** Offsets from the router's port, for the pool's metrics and the three replicas. */
const OTHERS = [9, 10, 11, 12];

export async function areFree(port: number): Promise<boolean> {
  const states = await Promise.all([0, ...OTHERS].map((offset) => portState(port + offset)));
  return states.every((found) => found === "free");
}

export const freeClusterPort = (): Promise<number> => freePort(...OTHERS);

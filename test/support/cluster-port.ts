/** Finds ports for a local cluster, which uses several in a row. */

import { portState } from "../../cli/system/ports.ts";
import { freePort } from "./ports.ts";

/** After the port of the router: the metrics of the pool, and three replicas. */
const OTHERS = [9, 10, 11, 12];

export async function areFree(port: number): Promise<boolean> {
  const states = await Promise.all([0, ...OTHERS].map((offset) => portState(port + offset)));
  return states.every((found) => found === "free");
}

export const freeClusterPort = (): Promise<number> => freePort(...OTHERS);

import { spawn } from "node:child_process";
import { once } from "node:events";
import { killOnExit } from "../../support/children.ts";
import type { Container } from "./containers.ts";

/** An end-to-end scenario. It calls `fresh` to start each new machine. */
export type Story = (fresh: () => Promise<Container>) => Promise<void>;

/** Runs a stage of `guest.sh` with its arguments. */
export async function on(machine: Container, ...stage: readonly string[]): Promise<void> {
  console.log(`== ${machine.name}: ${stage.join(" ")}`);
  const args = ["bash", "/trial/guest.sh", ...stage];
  const child = killOnExit(spawn(machine.enter, args, { stdio: ["ignore", "inherit", "inherit"] }));
  if ((await once(child, "exit"))[0] !== 0) throw new Error(`${stage[0]} has failed on ${machine.name}.`);
}

/** Runs each language's client in its own process, through the drivers of the client tests. */
import { mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Operation, startDriver } from "../../test/clients/driver.ts";
import { ALL, buildDrivers, type Commands, type Language } from "../../test/clients/programs.ts";
import { removeOnExit } from "../../test/support/children.ts";
import { cpuMs } from "../vitals.ts";
import type { Stage } from "./stage.ts";

/** Rust's driver is a debug build, so its figures are upper bounds. */
export const CLIENTS = ALL.filter((language) => language !== "asyncio");

let built: Promise<Commands> | undefined;

/** Starts a client, and returns a function that runs one operation and measures it. */
export async function startClient(stage: Stage, language: Language) {
  built ??= buildDrivers(removeOnExit(mkdtempSync(join(tmpdir(), "troika-drivers-"))));
  const driver = startDriver((await built)[language], { ...stage.env, HOME: process.env.HOME });
  stage.defer(driver.stop);
  await driver.run({ do: "list", filter: { status: "assigned", limit: 1 } });
  return async <Value>(operation: Operation) => {
    const [began, before] = [performance.now(), cpuClocksOf(driver.pid ?? 0)];
    const value = await driver.run<Value>(operation);
    const [ms, after] = [performance.now() - began, cpuClocksOf(driver.pid ?? 0)];
    return { value, ms, cpuMs: Math.max(after.ticks - before.ticks, after.living - before.living) };
  };
}

/** Only the ticks include threads that have exited, but they are as coarse as 10 ms. */
function cpuClocksOf(pid: number): { readonly ticks: number; readonly living: number } {
  const threads = readdirSync(`/proc/${pid}/task`).map((thread) => threadMs(pid, thread));
  return { ticks: cpuMs(pid), living: threads.reduce((sum, ms) => sum + ms) };
}

function threadMs(pid: number, thread: string): number {
  try {
    return Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10) / 1e6;
  } catch {
    // The thread has just exited.
    return 0;
  }
}

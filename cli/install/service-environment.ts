/** Asks systemd for the variables with which it will start a service. */
import { existsSync } from "node:fs";
import { parseEnv } from "node:util";
import { readText } from "../../process/files/read-json.ts";
import { asOwnerOf } from "../system/ownership.ts";
import type { Machine } from "./machine.ts";
import { isHandWritten } from "./systemd.ts";

export type Systemd = Pick<Machine, "root" | "run">;

/** Returns a unit's variables, including those of its drop-ins, in the format of an `EnvironmentFile`. */
async function variablesOf({ run }: Systemd, unit: string): Promise<string> {
  const property = (name: string) => run("systemctl", "show", "--value", `--property=${name}`, unit);
  const words = (await property("Environment")).matchAll(/"([^"]*)"|\S+/g);
  const lines = Array.from(words, ([word, quoted]) => quoted ?? word);
  for (const [, path = ""] of (await property("EnvironmentFiles")).matchAll(/^(.+) \(ignore_errors=/gm))
    if (existsSync(path)) lines.push(await asOwnerOf(path, () => readText(path)));
  return lines.join("\n");
}

export async function environmentOf(machine: Systemd, unit: string): Promise<NodeJS.Dict<string>> {
  const inherited = await machine.run("systemctl", "show-environment");
  // The installer replaces a handwritten unit, so its variables won't apply.
  const own = isHandWritten(machine, unit) ? "" : await variablesOf(machine, unit);
  return { ...parseEnv(inherited), ...parseEnv(own) };
}

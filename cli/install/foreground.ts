/** Tells users of a machine without systemd, such as a rented container, how to run their pool instead. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { shellWord } from "../../src/util/shell.ts";
import { credentialVariables } from "../tokens/credentials.ts";

/**
 * If this machine doesn't run systemd, throws a {@link Problem} with the command for running the pool in the
 * foreground.
 */
export function requireSystemdForPool(directory: string, settings: Readonly<Record<string, string>>): void {
  if (existsSync("/run/systemd/system")) return;
  const credentials = credentialVariables(resolve(directory));
  const variables = {
    ...settings,
    ...credentials,
    ...(settings.TROIKA_URL && { TROIKA_URL: settings.TROIKA_URL }),
  };
  const assignments = Object.entries(variables).map(
    ([name, value]) => `${name}=${shellWord(/_(FILE|DIR)$/.test(name) ? resolve(value) : value)}`,
  );
  // sudo would discard the variables, and the pool doesn't need root.
  const command = commandLine("pool").replace(/^sudo /, "");
  throw new Problem(
    `This machine doesn't run systemd, so the pool can't be installed as a service. Run it in the foreground, or from your own service manager:\n${[...assignments, command].join(" ")}`,
  );
}

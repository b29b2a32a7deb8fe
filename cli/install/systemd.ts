/** Writes systemd units and starts their services. */
import { copyFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { writeAtomically } from "../../process/files/atomic-write.ts";
import { INSTALLATION, LAUNCHER } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { pathsIn } from "../system/paths.ts";
import { warn } from "../terminal/output.ts";
import type { Machine } from "./machine.ts";

const HEADER = "# Troika's installer replaces this file. Make your changes with `systemctl edit`.\n";
const POLL_MS = 500;

/** Quotes a value for use in a systemd unit. */
export function unitWord(text: string): string {
  if (/[\p{Cc}$\\"]/u.test(text))
    throw new Problem(
      `A systemd unit cannot contain ${JSON.stringify(text)}. Use a path without $, quotes, backslashes or control characters.`,
    );
  return /^[\w./:=-]+$/.test(text) ? text : `"${text.replaceAll("%", "%%")}"`;
}

/**
 * The command line of this installation, for `ExecStart`. Every release has its launcher at this path, so the
 * unit survives a rollback.
 *
 * It starts with `env` because of SELinux, which labels everything under /usr/local/lib as a library. If
 * systemd ran such a file directly, Node would be denied executable memory, and would abort.
 */
export function troikaCommand({ node }: Pick<Machine, "node">, ...args: readonly string[]): string {
  // `env` would take a path that contains "=" for a variable.
  const env = node.includes("=") ? [] : ["/usr/bin/env"];
  return [...env, node, ...LAUNCHER, ...args].map(unitWord).join(" ");
}

export function shippedUnit(path: string): string {
  return readFileSync(join(INSTALLATION, "deploy", path), "utf8");
}

export function isHandWritten({ root }: Pick<Machine, "root">, name: string): boolean {
  const path = join(pathsIn(root).units, name);
  return existsSync(path) && !readFileSync(path, "utf8").startsWith(HEADER);
}

export async function writeUnit(machine: Machine, name: string, unit: string): Promise<void> {
  const path = join(pathsIn(machine.root).units, name);
  if (isHandWritten(machine, name)) {
    copyFileSync(path, `${path}.old`);
    warn(
      `the previous unit was saved as ${path}.old. If you had customized it, reapply your changes with \`systemctl edit ${name}\``,
    );
  }
  await writeAtomically(new Map([[path, HEADER + unit]]), 0o644);
  await machine.run("systemctl", "daemon-reload");
}

export async function failureOf({ run }: Machine, unit: string, message: string): Promise<Problem> {
  const log = await run("journalctl", "--unit", unit, "--lines=15", "--output=cat").catch(() => "");
  return new Problem(
    `${message} Fix the problem and rerun the command. \`journalctl -u ${unit}\` ends with:\n${log}`,
  );
}

/**
 * Restarts the service, and enables it at boot.
 * @param check rejects until the service works. It receives systemd's invocation ID for this start.
 */
export async function restart<Result>(
  machine: Machine,
  unit: string,
  timeoutMs: number,
  check: (invocation: string) => Promise<Result>,
): Promise<Result> {
  const { run } = machine;
  const property = (name: string) => run("systemctl", "show", "--value", `--property=${name}`, unit);
  await run("systemctl", "enable", unit);
  // Clear the failure count, because systemd won't start a unit that has failed too often. Ignore errors,
  // since a unit that has never run has nothing to reset.
  await run("systemctl", "reset-failed", unit).catch(() => {});
  await run("systemctl", "restart", unit);
  const invocation = await property("InvocationID");
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const outcome = await check(invocation).then(
      (result) => ({ result }),
      (error: Error) => ({ error }),
    );
    if ((await property("SubState")) !== "running" || (await property("InvocationID")) !== invocation)
      throw await failureOf(machine, unit, `${unit} exited after starting.`);
    if ("result" in outcome) return outcome.result;
    if (outcome.error instanceof Problem) throw outcome.error;
    if (performance.now() > deadline)
      throw await failureOf(machine, unit, `${unit} is not ready yet: ${outcome.error.message}.`);
    await sleep(POLL_MS);
  }
}

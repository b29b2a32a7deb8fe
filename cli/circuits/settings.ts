/**
 * Handles a circuit's mutable settings. Re-registering a circuit replaces all of them, so `circuits add`
 * resends the current values.
 */
import { UsageProblem } from "../../process/problem.ts";
import type { RegisteredCircuit } from "../../src/api/circuits.ts";
import { ignoring } from "../../src/client/errors.ts";
import type { Client } from "../../src/client/index.ts";
import { RUNTIME_MS_MAX } from "../../src/proofs/systems/fields.ts";

export interface SettingFlags {
  /** The time limit per attempt in milliseconds, or "none" to remove it. */
  readonly maxRuntime?: number | "none";
  readonly setup?: string | undefined;
}

export function runtimeLimit(text: string): number | "none" {
  if (text === "none") return text;
  const ms = Number(text) * 1_000;
  if (/^\d+$/.test(text) && ms > 0 && ms <= RUNTIME_MS_MAX) return ms;
  throw new UsageProblem(
    `--max-runtime is "${text}", but it must be a number of seconds from 1 to ${RUNTIME_MS_MAX / 1_000}, or none.`,
  );
}

export async function registeredAs(client: Client, name: string): Promise<RegisteredCircuit | undefined> {
  const circuit = await client.circuits.get(name).catch(ignoring("circuit-unknown"));
  return circuit?.source === "registered" ? circuit : undefined;
}

/**
 * Returns the settings to merge into a definition. A setting whose flag wasn't passed keeps its value from
 * the existing circuit.
 */
export function settingsOf(
  { maxRuntime, setup }: SettingFlags,
  existing: RegisteredCircuit | undefined,
): object {
  return {
    ...(existing && {
      description: existing.description,
      setup: existing.setup,
      max_runtime_ms: existing.max_runtime_ms,
    }),
    ...(setup !== undefined && { setup }),
    ...(maxRuntime !== undefined && { max_runtime_ms: maxRuntime === "none" ? undefined : maxRuntime }),
  };
}

export function limitLines(
  beforeMs: number | undefined,
  nowMs: number | undefined,
  dry = false,
): readonly string[] {
  const is = dry ? "would be" : "is";
  if (nowMs === undefined)
    return beforeMs === undefined
      ? ["It has no time limit."]
      : [`Its time limit of ${beforeMs / 1_000} s ${is} removed.`];
  return nowMs === beforeMs
    ? [`It keeps its time limit of ${nowMs / 1_000} s. To remove the limit, use --max-runtime none.`]
    : [`Its time limit ${is} ${nowMs / 1_000} s.`];
}

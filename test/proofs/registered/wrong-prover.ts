/** Runs real pools whose prover is a stand-in that prints a recorded SP1 proof. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import type { Client } from "../../../src/client/index.ts";
import { readPoolConfiguration } from "../../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../../worker-sim/pool/metrics.ts";
import { createPool } from "../../../worker-sim/pool/pool.ts";
import { flipped, sp1Fixture } from "./fixtures.ts";

/** Defines a circuit that accepts only proofs from this version of SP1. */
export function accepting(version: string) {
  return { system: "sp1" as const, program_vkey: sp1Fixture(version).program_vkey, versions: [version] };
}

export function proofFrom(version: string): { readonly proof: string; readonly public_values: string } {
  const { proof, public_values } = sp1Fixture(version);
  return { proof, public_values };
}

/** Returns a shell command that prints a valid proof from this version of SP1. */
export const printing = (version: string): string => `echo '${JSON.stringify(proofFrom(version))}'`;

/** Returns an SP1 6.1 proof that fails the pairing check, as a proof of a rebuilt guest does. */
export function unpairedProof(): ReturnType<typeof proofFrom> {
  const { proof, public_values } = proofFrom("6.1");
  return { proof, public_values: flipped(public_values, 0) };
}

export const printingUnpaired = (): string => `echo '${JSON.stringify(unpairedProof())}'`;

/** Starts a pool that runs a shell script for each circuit, until the test ends. */
export async function startStandIn(
  client: Client,
  url: string,
  scripts: Readonly<Record<string, string>>,
  slots = 1,
) {
  const directory = mkdtempSync(join(tmpdir(), "troika-stand-in-"));
  const runs = (circuit: string): string => join(directory, `${circuit}.runs`);
  const circuits = Object.entries(scripts).map(([circuit, script]) => {
    writeFileSync(runs(circuit), "");
    writeFileSync(join(directory, circuit), `printf x >> '${runs(circuit)}'\n${script}`);
    return [circuit, { run: ["sh", join(directory, circuit)], slots }];
  });
  const env = {
    TROIKA_URL: url,
    CIRCUITS: Object.keys(scripts).join(),
    PROVERS_FILE: join(directory, "provers.json"),
    ARTIFACTS_DIR: join(directory, "artifacts"),
  };
  writeFileSync(env.PROVERS_FILE, JSON.stringify({ circuits: Object.fromEntries(circuits) }));
  const logged: Record<string, unknown>[] = [];
  const pool = await createPool({
    configuration: readPoolConfiguration(env),
    client,
    metrics: new PoolMetrics(),
    log: (message, fields) => void logged.push({ message, ...fields }),
    env,
  });
  const running = pool.run();
  onTestFinished(async () => {
    pool.drain();
    await running;
    rmSync(directory, { recursive: true });
  });
  return {
    /** Returns the fields of the log lines that have this message. */
    lines: (message: string) => logged.filter((line) => line.message === message),
    /** Returns how many proofs the pool has started. */
    proofs: (circuit: string): number => readFileSync(runs(circuit)).length,
  };
}

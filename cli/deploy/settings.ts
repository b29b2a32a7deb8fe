/** Validates and describes the settings that a deployment would give the Worker. */
import { Problem } from "../../process/problem.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { S3_KEYS } from "../../src/config/file-store.ts";
import { overlappingHints } from "../../src/config/regions.ts";
import { warnOfOtherConfiguration } from "../project/other-configuration.ts";
import { print } from "../terminal/output.ts";
import { configurationOr } from "../tokens/secrets-file.ts";
import type { DeployTarget } from "./deploy-target.ts";

const SECRET = /^(?:TROIKA_TOKENS(?:_\d+)?|S3_SECRET_ACCESS_KEY)$/;

/**
 * Parses and validates the settings to deploy.
 * @throws {Problem} If they are invalid or unsafe for production.
 */
export function validateConfiguration(
  vars: Readonly<Record<string, unknown>>,
  secrets: Readonly<Record<string, unknown>> = {},
): Configuration {
  // Use placeholders for the S3 keys, which the script may already have from an earlier deployment.
  const earlier = Object.fromEntries(S3_KEYS.map((name) => [name, "secret"]));
  const configuration = configurationOr({ ...earlier, ...vars, ...secrets }, (text) => new Problem(text));
  const { faults, bench } = configuration;
  if (faults)
    throw new Problem(
      "FAULTS is on, so clients could stop replicas. Remove it from the configuration before you deploy.",
    );
  if (bench)
    throw new Problem(
      "BENCH is on, so the cluster would accept empty proofs. Remove it from the configuration before you deploy.",
    );
  const exposed = Object.keys(vars).find((name) => SECRET.test(name) && vars[name] !== "");
  if (exposed !== undefined)
    throw new Problem(
      `${exposed} must be a secret, not a plain variable. Move it from the configuration to a file, and pass that file with --secrets-file.`,
    );
  return configuration;
}

/**
 * Throws if `S3_URL` is set but its credentials are missing.
 * @param deployed The names of the secrets that the script already has.
 */
export function requireStoreKeys(
  given: Readonly<Record<string, unknown>>,
  deployed: readonly string[],
): void {
  const missing = S3_KEYS.find((name) => !given[name] && !deployed.includes(name));
  if (given.S3_URL && missing !== undefined)
    throw new Problem(
      `${missing} is not set, but S3_URL needs it. Add it to the file that you pass with --secrets-file.`,
    );
}

/** Prints which cluster and Worker are about to be deployed. */
export function describeSettings(
  { script, path, environment }: DeployTarget,
  { cluster_id, replicas, location_hints, jurisdiction, profile }: Configuration,
): void {
  const where =
    location_hints.length === 0
      ? "with no LOCATION_HINTS, so they may run in the same region"
      : `in ${location_hints.join(", ")}`;
  console.log(`Cluster ${cluster_id}: ${replicas} replicas ${where}; profile ${profile}.`);
  print(`Worker ${script}, from ${path}${environment === undefined ? "" : `, environment ${environment}`}.`);
  warnOfOtherConfiguration(path);
  if (jurisdiction !== undefined) console.log(`The replicas stay in the jurisdiction ${jurisdiction}.`);
  const overlap = overlappingHints(location_hints);
  if (overlap !== undefined)
    console.log(`Warning: the replicas with the hints ${overlap.join(" and ")} may run in the same region.`);
}

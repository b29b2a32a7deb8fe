import { existsSync } from "node:fs";

/**
 * Returns the URL of a prover module in `checkout`. Up to 0.18.0, all of these modules were in
 * `worker-sim/prover`, and up to 0.9.0, they weren't in subdirectories.
 */
export function proverModule(checkout: string | undefined, directory: string, file: string): string {
  const paths = [`prover/${directory}`, `worker-sim/prover/${directory}`, "worker-sim/prover"];
  const url = paths.map((path) => new URL(`${path}/${file}`, checkout)).find(existsSync);
  if (url === undefined) throw new Error(`${checkout} has no ${directory}/${file}`);
  return url.href;
}

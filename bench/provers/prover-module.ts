import { existsSync } from "node:fs";

/** Returns the URL of a prover module in `checkout`. Up to 0.9.0, these modules weren't in subdirectories. */
export function proverModule(checkout: string | undefined, directory: string, file: string): string {
  const current = new URL(`worker-sim/prover/${directory}/${file}`, checkout);
  return (existsSync(current) ? current : new URL(`../${file}`, current)).href;
}

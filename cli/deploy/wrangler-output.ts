/** Reads the file in which `wrangler deploy` records what it did. */
import { Problem } from "../../process/problem.ts";

/**
 * Returns the deployment's routes.
 * @throws {Problem} If no version was deployed. Wrangler still exits with 0 if the user declines a prompt.
 */
export function deployedRoutes(output: string): readonly string[] {
  const entries = output
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line) as Record<string, unknown>);
  const { version_id, targets } = entries.find(({ type }) => type === "deploy") ?? {};
  if (!version_id)
    throw new Problem(
      "wrangler didn't deploy a new version. If you declined one of its prompts, rerun the command and accept it.",
    );
  return Array.isArray(targets) ? targets.map(String) : [];
}

/**
 * Checks that the wrangler commands we show to users include `--config`. Without it, wrangler prefers a JSON
 * configuration in any parent directory, which would belong to a different Worker.
 */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

const ROOT = new URL("../../", import.meta.url);

test("every wrangler command that users are told to run includes --config", () => {
  const files = ["docs", "cli", "src/router", "deploy"]
    .flatMap((directory) =>
      readdirSync(new URL(directory, ROOT), { recursive: true }).map((name) => `${directory}/${name}`),
    )
    .filter((path) => /\.(md|ts|ya?ml)$/.test(path) && !path.includes("node_modules"));
  const commands = [...files, "README.md"].flatMap((path) =>
    Array.from(
      readFileSync(new URL(path, ROOT), "utf8").matchAll(/(?:npx wrangler|wrangler secret) [^`\n]*/g),
      ([command]) => `${path}: ${command}`,
    ),
  );
  expect(commands.length).toBeGreaterThan(0);
  expect(commands.filter((command) => !command.includes("--config "))).toEqual([]);
});

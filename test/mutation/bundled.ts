/** Injects the fault selected by `MUTATION` into Workers that tests build for workerd. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Plugin } from "esbuild";
import { mutationNamed } from "./faults/index.ts";
import { applyMutation } from "./mutation.ts";

export function faultPlugins(): readonly Plugin[] {
  const { MUTATION } = process.env;
  if (MUTATION === undefined) return [];
  const mutation = mutationNamed(MUTATION);
  if (!mutation.file.startsWith("src/")) return [];
  const file = join(import.meta.dirname, "../..", mutation.file);
  const contents = applyMutation(readFileSync(file, "utf8"), mutation);
  const setup: Plugin["setup"] = (building) =>
    building.onLoad({ filter: /\.ts$/ }, ({ path }) =>
      path === file ? { contents, loader: "ts" } : undefined,
    );
  return [{ name: "fault", setup }];
}

/**
 * A web page downloads the client, so it must stay small: it shares types with the schemas of the API, but
 * not their code.
 */
import { build } from "esbuild";
import { expect, test } from "vitest";

const BYTES_MAX = 43_000;

test("the client bundles into a small browser script with no dependencies", async () => {
  const { metafile, outputFiles } = await build({
    entryPoints: ["src/client/index.ts"],
    bundle: true,
    minify: true,
    format: "esm",
    platform: "browser",
    write: false,
    metafile: true,
    logLevel: "silent",
  });
  expect(Object.keys(metafile.inputs).filter((file) => file.includes("node_modules"))).toEqual([]);
  expect(outputFiles[0]?.contents.length).toBeLessThan(BYTES_MAX);
});

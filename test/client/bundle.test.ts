/**
 * Checks the client's bundle size, which matters because web pages download it. The client may import types
 * from the API's schemas, but not their code.
 */
import { build } from "esbuild";
import { expect, test } from "vitest";

const BYTES_MAX = 57_500;

test("the client bundles into a small browser script with only the decoder's library", async () => {
  const { metafile } = await build({
    entryPoints: ["src/client/index.ts"],
    bundle: true,
    splitting: true,
    outdir: "unused",
    minify: true,
    format: "esm",
    platform: "browser",
    write: false,
    metafile: true,
    logLevel: "silent",
  });
  // These are loaded only to read a file, to use a local one in Node, and to erase a tag.
  const LAZY = /portable-hash|save-file|erase/;
  const loaded = Object.values(metafile.outputs).filter(({ entryPoint }) => !LAZY.test(entryPoint ?? ""));
  const inputs = loaded.flatMap((output) => Object.keys(output.inputs));
  expect(inputs.filter((file) => /node_modules\/(?!@exodus\/bytes\/)/.test(file))).toEqual([]);
  expect(loaded.reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(BYTES_MAX);
});

/** Tests that users may forget to close what the libraries return, or leave that to `await using`. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { sealFile } from "../../src/client/sealed.ts";
import { startCluster } from "../../testing/index.ts";

const FORGETFUL = `
import { readdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { sealFile } from ${JSON.stringify(new URL("../../src/client/sealed.ts", import.meta.url))};

async function collect() {
  for (let round = 0; round < 5; round++) await sleep(10, gc());
}
// Only a slice of the copy is still reachable while the garbage is collected.
async function sliceOfCopy() {
  const files = { upload: async (source) => ({ slice: source.slice(0, 18) }) };
  return (await (await sealFile(Uint8Array.of(1))).upload({ files })).slice;
}
const descriptors = () => readdirSync("/dev/fd").length;

await (await sealFile(Uint8Array.of(1))).close();
const before = descriptors();
for (let count = 0; count < 10; count++) await sliceOfCopy();
const slice = await sliceOfCopy();
await collect();
console.log(String(descriptors() - before), String(Buffer.from(await slice.arrayBuffer())));
`;

test("a sealed file that wasn't closed is closed once nothing reads it, and the process survives", async () => {
  const args = ["--expose-gc", "--input-type=module", "--eval", FORGETFUL];
  expect(await promisify(execFile)(process.execPath, args)).toEqual({
    stdout: expect.stringMatching(/^1 age-encryption.org\n$/),
    stderr: "",
  });
});

test("`await using` closes a sealed file and a test cluster", async () => {
  async function use() {
    await using cluster = await startCluster({ variables: { REPLICAS: "1" } });
    await using file = await sealFile(Uint8Array.of(1));
    await file.upload(cluster.client);
    return { cluster, file };
  }
  const { cluster, file } = await use();
  await expect(fetch(cluster.url)).rejects.toThrow();
  const files = { upload: (source: Blob) => source.slice(0, 1).arrayBuffer() };
  await expect(file.upload({ files } as never)).rejects.toThrow("closed");
}, 60_000);

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { freePort, MAX_TEST_WORKERS } from "./ports.ts";

/** Returns the ports that the given Vitest worker allocates for five hosts. */
async function portsOf(worker: number): Promise<number[]> {
  const script = `
    const { freePort } = await import(${JSON.stringify(new URL("ports.ts", import.meta.url).href)});
    for (let host = 0; host < 5; host++) console.log(String(await freePort(1_000)));`;
  const env = { ...process.env, VITEST_POOL_ID: String(worker) };
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", script], {
    env,
  });
  return stdout
    .trim()
    .split("\n")
    .flatMap((port) => [Number(port), Number(port) + 1_000]);
}

test("different Vitest workers allocate ports from different blocks", async () => {
  const found = await Promise.all([1, 5, MAX_TEST_WORKERS].map(portsOf));
  const blocks = found.map((ports) => [...new Set(ports.map((port) => Math.floor(port / 100) % 10))]);
  expect(blocks.map((owned) => owned.length)).toEqual([1, 1, 1]);
  expect(new Set(blocks.flat()).size).toBe(3);
  expect(new Set(found.flat()).size).toBe(30);
});

test("freePort throws if an offset falls in another worker's block", async () => {
  await expect(freePort(500)).rejects.toThrow("no free port");
});

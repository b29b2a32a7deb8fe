import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { writeChunks } from "../../src/client/write-chunks.ts";

const MIB = 2 ** 20;

function recorder() {
  const blocks: Buffer[] = [];
  async function write(block: Uint8Array): Promise<void> {
    // Copy late, so that the test notices if the block is overwritten during its write.
    await setImmediate();
    blocks.push(Buffer.from(block));
  }
  return { blocks, write };
}

test("joins small chunks into blocks of at most 1 MiB, and leaves the chunks intact", async () => {
  const chunks = Array.from({ length: 1_000 }, (_, nth) => new Uint8Array(10_000 + nth).fill(nth));
  const whole = Buffer.concat(chunks);
  const { blocks, write } = recorder();
  await writeChunks(chunks, write);
  expect(Buffer.concat(blocks).equals(whole)).toBe(true);
  expect(Buffer.concat(chunks).equals(whole)).toBe(true);
  expect(blocks.length).toBeLessThan(20);
  expect(Math.max(...blocks.map(({ length }) => length))).toBeLessThanOrEqual(MIB);
});

test("writes what has arrived while the source is stalled, and before it reports the source's error", async () => {
  const { blocks, write } = recorder();
  async function* source() {
    yield Buffer.from("first");
    await expect.poll(() => blocks.join(""), { timeout: 30_000 }).toBe("first");
    yield Buffer.from("more");
    throw new Error("cut");
  }
  await expect(writeChunks(source(), write)).rejects.toThrow("cut");
  expect(blocks.join("")).toBe("firstmore");
});

test.for([false, true])("stops reading once a write fails (during a stall: %s)", async (isStalled) => {
  const failed = Promise.withResolvers<void>();
  let [read, writes] = [0, 0];
  async function* source() {
    for (; read < 100; read++) {
      yield new Uint8Array(MIB);
      if (isStalled) await failed.promise;
    }
  }
  const write = async () => {
    writes++;
    failed.resolve();
    throw new Error("the disk is full");
  };
  await expect(writeChunks(source(), write)).rejects.toThrow("the disk is full");
  expect({ read, writes }).toEqual({ read: 1, writes: 1 });
});

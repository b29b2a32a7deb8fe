/** Tests decoding a stream and splitting it into lines, wherever its chunks end. */
import { expect, test } from "vitest";
import { decodeChunks } from "../../src/api/json-file.ts";
import { type LineOptions, splitLines } from "../../src/util/lines.ts";

async function* chunked(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

async function linesOf(bytes: Uint8Array, size: number, options?: LineOptions): Promise<readonly string[]> {
  const lines: string[] = [];
  for await (const line of splitLines(decodeChunks(chunked(bytes, size)), options)) lines.push(line);
  return lines;
}

const TEXT = "größer\r\n\r\n𝔽\u2028x\nold\rlast\r";

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a byte order mark", Buffer.from(`\uFEFF${TEXT}`)],
  ["UTF-16LE", Buffer.from(`\uFEFF${TEXT}`, "utf16le")],
  ["UTF-16BE", Buffer.from(`\uFEFF${TEXT}`, "utf16le").swap16()],
])("%s has the same lines for every chunk size", async (_, bytes) => {
  for (let size = 1; size <= bytes.length; size++)
    expect(await linesOf(bytes, size)).toEqual(["größer", "", "𝔽\u2028x", "old", "last"]);
});

test("a single byte is a line, unless lines must be terminated", async () => {
  expect(await linesOf(Buffer.from("7"), 1)).toEqual(["7"]);
  expect(await linesOf(Buffer.from("6\n7"), 1, { isTerminated: true })).toEqual(["6"]);
});

test.each([
  ["Latin-1", Buffer.from("größer\n", "latin1")],
  ["a truncated character", Buffer.from("grö").subarray(0, -1)],
])("%s is rejected", async (_, bytes) => {
  await expect(linesOf(bytes, 2)).rejects.toThrow("must be encoded as UTF-8");
});

test("a line that is too long is rejected before it ends", async () => {
  const limit = { characters: 3, error: () => new Error("too long") };
  expect(await linesOf(Buffer.from("abc\nabc"), 1, { limit })).toEqual(["abc", "abc"]);
  await expect(linesOf(Buffer.from("abcd\n"), 1, { limit })).rejects.toThrow("too long");
});

test("a first chunk of one byte survives a reader that reuses its buffer", async () => {
  async function* reusing(text: string): AsyncGenerator<Uint8Array> {
    const buffer = new Uint8Array(1);
    for (const byte of Buffer.from(text)) yield buffer.fill(byte);
  }
  let decoded = "";
  for await (const text of decodeChunks(reusing('{"a":1}'))) decoded += text;
  expect(decoded).toBe('{"a":1}');
});

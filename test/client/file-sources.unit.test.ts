import { createHash } from "node:crypto";
import { runInNewContext } from "node:vm";
import { expect, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { sealFile } from "../../src/client/sealed.ts";

/** Returns a client whose mock cluster reports every file as already uploaded. */
function mocked() {
  const fetch = vi.fn(async () =>
    Response.json({ file_id: "f", part_bytes: 8, missing: [], complete: true }),
  );
  return { fetch, client: createClient({ url: "http://localhost", fetch }) };
}

const bytes = Uint8Array.of(1, 2, 3);

test.each<[string, Uint8Array | ArrayBuffer]>([
  ["a part of a larger array", Uint8Array.of(0, 1, 2, 3, 4).subarray(1, 4)],
  ["an ArrayBuffer", bytes.buffer],
  ["a Uint8Array of another realm", runInNewContext("Uint8Array.of(1, 2, 3)")],
  ["an ArrayBuffer of another realm", runInNewContext("Uint8Array.of(1, 2, 3).buffer")],
])("%s can be uploaded and sealed", async (_, source) => {
  const { client } = mocked();
  const sha256 = createHash("sha256").update(bytes).digest("hex");
  expect(await client.files.upload(source)).toMatchObject({ sha256, bytes: 3 });
  const [sealed, expected] = [await sealFile(source), await sealFile(bytes)];
  expect((await sealed.upload(client)).bytes).toBe((await expected.upload(client)).bytes);
  await Promise.all([sealed.close(), expected.close()]);
});

test.each<[string, unknown]>([
  ["snarkjs's file in memory", { type: "mem", data: bytes }],
  ["a promise", Promise.resolve(bytes)],
  ["undefined", undefined],
])("%s is rejected as a file before any request is sent", async (_, source) => {
  const { client, fetch } = mocked();
  const refusal = { code: "invalid-request", message: expect.stringContaining("a file must be") };
  await expect(sealFile(source as Blob)).rejects.toMatchObject(refusal);
  await expect(client.files.upload(source as Blob)).rejects.toMatchObject(refusal);
  expect(fetch).not.toHaveBeenCalled();
});

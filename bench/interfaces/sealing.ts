/** Encrypts a file for a sealed task, and decrypts it as a pool does. */
import { strictEqual } from "node:assert";
import { createCipheriv, createHash, hash } from "node:crypto";
import { createReadStream, createWriteStream, writeFileSync } from "node:fs";
import { pipeline } from "node:stream/promises";
import { encryptStream, newIdentity, streamOf } from "../../src/client/age.ts";
import { sealFile } from "../../src/client/sealed.ts";
import { decryptInPlace } from "../../worker-sim/sealed/files.ts";
import { timed } from "./costs.ts";
import { seededBytes } from "./inputs.ts";
import type { Row } from "./row.ts";
import { localFile } from "./transfers.ts";

const SEALING = {
  against: "the CPU time of Node's ChaCha20 and a hash",
  small: 2,
  unit: "MB",
  isLocal: true,
};

async function nativeCipherMs(path: string): Promise<number> {
  const cipher = createCipheriv("chacha20-poly1305", seededBytes(32), seededBytes(12), { authTagLength: 16 });
  const digest = createHash("sha256");
  const source = createReadStream(path, { highWaterMark: 2 ** 20 });
  const copy = () =>
    pipeline(
      source.on("data", (chunk) => digest.update(chunk)),
      cipher,
      createWriteStream(`${path}.out`),
    );
  return (await timed(copy)).cpuMs;
}

export const SEALING_ROWS: readonly Row[] = [
  {
    ...SEALING,
    name: "seal-javascript",
    async prepare(stage, size) {
      const path = localFile(stage, seededBytes(size * 1e6));
      return {
        ours: async () => (await timed(async () => (await sealFile(path)).close())).cpuMs,
        baseline: () => nativeCipherMs(path),
      };
    },
  },
  {
    ...SEALING,
    name: "unseal-pool",
    async prepare(stage, size) {
      const [content, { identity, recipient }] = [seededBytes(size * 1e6), await newIdentity()];
      const encrypted = await encryptStream(streamOf(new Blob([new Uint8Array(content)])), recipient);
      const sealed = await new Response(encrypted).bytes();
      const path = localFile(stage, sealed);
      return {
        async ours() {
          writeFileSync(path, sealed);
          const [plain, { signal }] = [createHash("sha256"), new AbortController()];
          const { cpuMs } = await timed(() => decryptInPlace(path, identity, signal, plain));
          strictEqual(plain.digest("hex"), hash("sha256", content));
          return cpuMs;
        },
        baseline: () => nativeCipherMs(path),
      };
    },
  },
];

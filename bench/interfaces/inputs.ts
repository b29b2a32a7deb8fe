/** Generates inputs from a seed. Set `SEED` to measure on inputs that nothing was tuned on. */
import { createCipheriv, hash } from "node:crypto";

const SEED = process.env.SEED ?? "1";
let drawn = 0;

/** Returns incompressible bytes. Each call returns different ones, so that the cluster can't deduplicate them. */
export function seededBytes(length: number): Buffer {
  const key = hash("sha256", `${SEED} ${drawn++}`, "buffer");
  return createCipheriv("aes-256-ctr", key, Buffer.alloc(16)).update(Buffer.alloc(length));
}

// Makes V8 fuse pairs of 128-bit SIMD instructions into 256-bit instructions of AVX2. field.ts lays out its
// code for this.
//
// The flag is experimental, and applies to all WebAssembly in the process. So it is set only where it was
// tested: on x64 Linux, and on these major versions of Node. Run `npm run trial -- prover-stress` before you
// add another version. A later V8 renames the flag.

import { readFileSync } from "node:fs";
import { setFlagsFromString } from "node:v8";

const TESTED_NODE_MAJORS = [26];

export interface Machine {
  readonly arch: string;
  readonly node_version: string;
  /** The content of /proc/cpuinfo, or an empty string on a system without that file. */
  readonly cpuinfo: string;
}

function thisMachine(): Machine {
  const machine = { arch: process.arch, node_version: process.versions.node };
  try {
    return { ...machine, cpuinfo: readFileSync("/proc/cpuinfo", "utf8") };
  } catch {
    return { ...machine, cpuinfo: "" };
  }
}

export function supportsAvx2({ arch, node_version, cpuinfo }: Machine = thisMachine()): boolean {
  return (
    arch === "x64" &&
    TESTED_NODE_MAJORS.includes(Number.parseInt(node_version, 10)) &&
    /^flags\s*:.* avx2\b/m.test(cpuinfo)
  );
}

/**
 * Sets the V8 flag on a supported machine, and returns whether it did. Call this before any WebAssembly of
 * the prover is compiled.
 */
export function enableAvx2(): boolean {
  if (!supportsAvx2()) return false;
  setFlagsFromString("--experimental-wasm-revectorize");
  return true;
}

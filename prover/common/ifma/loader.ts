// Runs generated x64 code from memory, through `node:ffi`. The code is never writable and executable at once.

import { hash } from "node:crypto";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import type { Routine } from "../generator.ts";
import type { IfmaProgram } from "./field.ts";
import { ARGUMENTS, REACH } from "./x64-generator.ts";

const [READ_WRITE, READ_EXECUTE, PRIVATE_ANONYMOUS] = [3, 5, 0x22];
const SIGNATURE = { arguments: ["pointer", "u32", ...ARGUMENTS.map(() => "u32")], return: "void" };
type Entry = (memory: bigint, limit: number, ...addresses: number[]) => void;

const PROGRAMS_MAX = 16;
/**
 * Pairs of a program's hash and the address of its code. Threads come and go, so they share these mappings,
 * which last as long as the process.
 */
const mappings = (getEnvironmentData("ifma mappings") ??
  new BigUint64Array(new SharedArrayBuffer(16 * PROGRAMS_MAX))) as BigUint64Array;
setEnvironmentData("ifma mappings", mappings);

function openLibrary() {
  // Loading the module warns that it is experimental, which isn't the user's concern.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const ffi = process.getBuiltinModule("node:ffi");
    if (ffi === undefined) throw new Error("node:ffi is unavailable");
    const { lib, functions } = ffi.dlopen("libc.so.6", {
      mmap: { arguments: ["pointer", "u64", "i32", "i32", "i32", "i64"], return: "i64" },
      mprotect: { arguments: ["pointer", "u64", "i32"], return: "i32" },
      munmap: { arguments: ["pointer", "u64"], return: "i32" },
    });
    return {
      ffi,
      libc: functions,
      lib: lib as typeof lib & { toFunction(address: bigint, signature: object): Entry },
    };
  } finally {
    process.emitWarning = emitWarning;
  }
}

let opened: ReturnType<typeof openLibrary> | undefined;
const library = () => (opened ??= openLibrary());

/** Throws unless Node has the functions that we need, and may use them. */
export function assertLoadable(): void {
  // Node's manual doesn't list this function, so a later version may rename it.
  if (typeof library().lib.toFunction !== "function") throw new Error("node:ffi has no toFunction");
}

function mapCode(bytes: Uint8Array): bigint {
  const { ffi, libc } = library();
  const key = hash("sha256", bytes, "buffer").readBigUInt64LE() | 1n;
  let index = 1;
  while (![0n, key].includes(Atomics.compareExchange(mappings, index - 1, 0n, key))) index += 2;
  if (Atomics.load(mappings, index) === 0n) {
    const length = BigInt(bytes.length);
    const address = libc.mmap(0n, length, READ_WRITE, PRIVATE_ANONYMOUS, -1, 0n);
    if (address === -1n) throw new Error("the system has no memory for generated code");
    ffi.exportArrayBufferView(bytes, address, bytes.length);
    const isExecutable = libc.mprotect(address, length, READ_EXECUTE) === 0;
    if (!isExecutable || Atomics.compareExchange(mappings, index, 0n, address) !== 0n)
      libc.munmap(address, length);
    if (!isExecutable) throw new Error("the system doesn't allow generated code");
  }
  return Atomics.load(mappings, index);
}

/**
 * Writes a program's constants into a WebAssembly memory, and returns a function that looks up its routines.
 *
 * @param memory Must never grow, and must end with REACH bytes at which no routine's argument starts.
 */
export function loadProgram(program: IfmaProgram, memory: Float64Array): (name: string) => Routine {
  const { bytes, entries, memory_bytes, constants } = program;
  const limit = memory.byteLength - REACH;
  if (memory.byteLength < memory_bytes || limit >= 2 ** 31)
    throw new RangeError("the memory doesn't suit the code");
  const code = mapCode(bytes);
  const { ffi, lib } = library();
  const words = new BigInt64Array(memory.buffer, memory.byteOffset, memory.length);
  for (const [address, values] of constants) words.set(values, address / 8);
  // The routines refer to the view through this object, so that it can't be freed while they exist.
  const held = { memory, start: ffi.getRawPointer(memory) };
  return (routine) => {
    const offset = entries[routine];
    if (offset === undefined) throw new Error(`the kernel has no function ${routine}`);
    const entry = lib.toFunction(code + BigInt(offset), SIGNATURE);
    return (a = 0, b = 0, c = 0, d = 0) => entry(held.start, limit, a, b, c, d);
  };
}

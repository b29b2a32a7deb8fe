// Importing this module lets any x64 Linux machine with a C compiler run the IFMA kernel. Unless the CPU has IFMA,
// it then seems to, and every call to the kernel's unchanged machine code goes to interpreter.c. That also holds
// for the threads and processes that start afterward.
//
// To try a whole pool, run `node --import ./test/prover/ifma/interpreter.ts cli/troika.js pool`.

import { execFileSync } from "node:child_process";
import { hash, randomUUID } from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join } from "node:path";

const SOURCE = join(import.meta.dirname, "interpreter.c");
const CACHE = join(import.meta.dirname, "../../../node_modules/.cache");

export const CAN_RUN_IFMA = process.platform === "linux" && process.arch === "x64";
export const HAS_IFMA = CAN_RUN_IFMA && /\bavx512ifma\b/.test(fs.readFileSync("/proc/cpuinfo", "utf8"));

/** Returns the path of the compiled interpreter. */
function build(): string {
  const library = join(CACHE, `ifma-${hash("sha256", fs.readFileSync(SOURCE))}.so`);
  if (fs.existsSync(library)) return library;
  fs.mkdirSync(dirname(library), { recursive: true });
  const partial = `${library}.${randomUUID()}`;
  execFileSync("cc", ["-O3", "-shared", "-fPIC", "-o", partial, SOURCE]);
  fs.renameSync(partial, library);
  return library;
}

function redirectCalls(): void {
  const { emitWarning } = process;
  // Hide the warning that this module is experimental, as the loader does.
  process.emitWarning = () => {};
  const ffi = process.getBuiltinModule("node:ffi");
  const { interpret } = ffi.dlopen(build(), {
    interpret: { arguments: ["pointer", "pointer", "u32", "u32", "u32", "u32", "u32"], return: "void" },
  }).functions;
  process.emitWarning = emitWarning;
  Object.assign(ffi.DynamicLibrary.prototype, {
    toFunction: (entry: bigint) => interpret.bind(undefined, entry),
  });
}

function advertiseIfma(): void {
  const { readFile } = fs.promises;
  Object.assign(fs.promises, {
    readFile: async (...[path, options]: Parameters<typeof readFile>) =>
      path === "/proc/cpuinfo" ? "flags : avx512ifma\n" : readFile(path, options),
  });
  syncBuiltinESMExports();
}

if (CAN_RUN_IFMA && !HAS_IFMA) {
  redirectCalls();
  advertiseIfma();
  const preload = `--import=${import.meta.url}`;
  const { NODE_OPTIONS = "" } = process.env;
  if (!NODE_OPTIONS.includes(preload)) process.env.NODE_OPTIONS = `${NODE_OPTIONS} ${preload}`;
}

/** `node --import troika/snarkjs/register`: every copy of snarkjs that the program loads proves on a cluster. */
import Module from "node:module";
import { types } from "node:util";
import { getEnvironmentData, isMainThread, setEnvironmentData } from "node:worker_threads";
import { load, REPLACE } from "./module-hooks.ts";
import { provingOf } from "./proving.ts";
import { say } from "./stderr.ts";

const COMMON_JS = /[\\/]snarkjs[\\/]build[\\/]main\.cjs$/;
/** A server does not exit, so the warning also comes after this time. */
const WARN_AFTER_MS = 30_000;

/** The threads of a program share this flag, because it may load snarkjs in only one of them. */
const has_replaced = (getEnvironmentData(REPLACE) ?? new Uint8Array(new SharedArrayBuffer(1))) as Uint8Array;
setEnvironmentData(REPLACE, has_replaced);

function replace(own: Readonly<Record<string, object | undefined>>): object {
  has_replaced[0] = 1;
  const protocols = (["groth16", "plonk", "fflonk"] as const).filter((name) => name in own);
  return Object.fromEntries(protocols.map((name) => [name, { ...own[name], ...provingOf(name) }]));
}
Object.assign(globalThis, { [Symbol.for(REPLACE)]: replace });

const has_sync_hooks = typeof Module.registerHooks === "function";
if (has_sync_hooks) Module.registerHooks({ load });
else Module.register("./module-hooks.js", import.meta.url);

/** Without synchronous hooks, Node runs no hook for the imports of an ES module that `require` loads. */
function warnOfRequiredModule(filename: string): void {
  try {
    const require = Module.createRequire(filename);
    require.resolve("snarkjs");
  } catch {
    return;
  }
  if (!/[\\/]troika(?:-client)?[\\/]/.test(filename))
    say(
      `${filename} is an ES module that was loaded with require(). If it imports snarkjs, it proves on this machine. Load it with import(), or use Node 22.15 or later.`,
    );
}

const modules = Module.prototype as unknown as { load(this: Module, filename: string): void };
const loadModule = modules.load;
modules.load = function (filename) {
  loadModule.call(this, filename);
  if (COMMON_JS.test(filename)) Object.assign(this.exports, replace(this.exports));
  else if (!has_sync_hooks && types.isModuleNamespaceObject(this.exports)) warnOfRequiredModule(filename);
};

let has_warned = false;
function warnIfUnused(): void {
  if (has_warned || has_replaced[0] === 1) return;
  has_warned = true;
  say(
    'this program has loaded no snarkjs that the hook could replace. A bundled snarkjs proves on this machine: mark "snarkjs" as external in the bundler, or import from troika/snarkjs.',
  );
}
if (isMainThread) {
  setTimeout(warnIfUnused, WARN_AFTER_MS).unref();
  process.on("exit", warnIfUnused);
}

/**
 * Loads the harness without Vitest, which runs the simulation several times faster. Call {@link installLoader}
 * first, and then import the other modules dynamically.
 */
import { registerHooks } from "node:module";
import { withAdjustableConstants } from "./constants.ts";

/** The parts of Vitest that the harness uses. */
const VITEST = `
  const undo = [];
  const replace = (object, name, value) => {
    const old = object[name];
    undo.push(() => { object[name] = old; });
    object[name] = value;
  };
  const restore = () => { while (undo.length > 0) undo.pop()(); };
  export const vi = {
    mock() {},
    clearAllMocks() {},
    hoisted: (make) => make(),
    stubGlobal: (name, value) => replace(globalThis, name, value),
    spyOn: (object, name) => ({ mockImplementation: (value) => replace(object, name, value) }),
    unstubAllGlobals: restore,
    restoreAllMocks: restore,
  };`;

/** Replacements for Vitest, and for the modules that harness.ts mocks with it. */
const REPLACED: Readonly<Record<string, string>> = {
  vitest: VITEST,
  "cloudflare:workers":
    "export class DurableObject { constructor(ctx, env) { this.ctx = ctx; this.env = env; } }",
  "shared-thread.ts": "export const registerObject = () => {}, sharesThread = () => false;",
};

export function installLoader(): void {
  registerHooks({
    resolve(specifier, context, next) {
      const source = REPLACED[specifier.split("/").at(-1) ?? ""];
      if (source === undefined) return next(specifier, context);
      return { url: `data:text/javascript,${encodeURIComponent(source)}`, shortCircuit: true };
    },
    load(url, context, next) {
      const loaded = next(url, context);
      if (!url.endsWith(".ts") || loaded.source == null) return loaded;
      const source =
        typeof loaded.source === "string" ? loaded.source : new TextDecoder().decode(loaded.source);
      return { ...loaded, source: withAdjustableConstants(url, source) };
    },
  });
}

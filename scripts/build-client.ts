/** `npm run pack:client [FOLDER]` builds `troika-client`, a standalone npm package of `troika/client`. */
import { cpSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { build } from "esbuild";
import manifest from "../package.json" with { type: "json" };
import { compile, pack, ROOT } from "./packing.ts";

const ENTRY = "src/client/index";
const SEALED = "src/client/sealed";
const SNARKJS = "drop-in/snarkjs";
const REGISTER = "drop-in/register";
/** Only users who seal tasks need this library, so it is an optional peer dependency. */
const AGE = "age-encryption";
/**
 * zod is needed only for the request and response types, which are derived from its schemas. The client never
 * loads it at runtime.
 */
const dependencies = { zod: manifest.dependencies.zod };

const README = `# troika-client

The client of Troika, a job queue for zero-knowledge proofs, for Node, browsers and Cloudflare Workers.

\`\`\`js
import { createClient } from "troika-client";

const client = createClient({ url: "http://localhost:8080" });
const { task_id } = await client.tasks.submit("preimage", { input: { preimage: ["7", "8"] } });
console.log(await client.tasks.wait(task_id));
\`\`\`

Its reference is docs/reference/client.md in Troika's repository.
`;

const IMPORTED = /\b(?:from |import\()"([^"]+)"/g;

/** Copies the entry points' type declarations, and all declarations that they import. */
function copyDeclarations(from: string, to: string): void {
  const files = new Set([ENTRY, SEALED, SNARKJS, REGISTER].map((entry) => `${entry}.d.ts`));
  for (const file of files) {
    for (const [, name = ""] of readFileSync(join(from, file), "utf8").matchAll(IMPORTED)) {
      if (name.startsWith(".")) files.add(join(dirname(file), name.replace(/\.[jt]s$/, ".d.ts")));
      else if (!/^zod\b/.test(name))
        throw new Error(`${file} imports ${name}, which the client does not install`);
    }
    cpSync(join(from, file), join(to, file));
  }
}

function bundle(
  entries: readonly string[],
  outdir: string,
  platform: "neutral" | "browser",
): Promise<unknown> {
  return build({
    absWorkingDir: ROOT,
    entryPoints: entries.map((entry) => `${entry}.ts`),
    entryNames: "[name]",
    outdir,
    // Split out shared code, so that all entry points use the same class objects.
    splitting: true,
    external: [AGE, "node:*"],
    bundle: true,
    format: "esm",
    platform,
    target: "es2022",
  });
}

await pack(README, async (directory, scratch) => {
  const declarations = join(scratch, "declarations");
  compile(declarations, "--emitDeclarationOnly");
  copyDeclarations(declarations, join(directory, "types"));
  // `module-hooks.js` must be its own entry point, because `register.js` loads it by path on Node 20.
  await bundle([ENTRY, SEALED, SNARKJS, REGISTER, "drop-in/module-hooks"], directory, "neutral");
  await bundle([ENTRY, SEALED], join(directory, "browser"), "browser");
  return {
    name: "troika-client",
    version: manifest.version,
    description: "The client of Troika, a job queue for zero-knowledge proofs",
    license: "MIT",
    type: "module",
    engines: manifest.engines,
    sideEffects: ["./register.js"],
    types: `./types/${ENTRY}.d.ts`,
    exports: {
      ".": { types: `./types/${ENTRY}.d.ts`, browser: "./browser/index.js", default: "./index.js" },
      "./sealed": { types: `./types/${SEALED}.d.ts`, browser: "./browser/sealed.js", default: "./sealed.js" },
      "./snarkjs": { types: `./types/${SNARKJS}.d.ts`, default: "./snarkjs.js" },
      "./snarkjs/register": { types: `./types/${REGISTER}.d.ts`, default: "./register.js" },
      "./package.json": "./package.json",
    },
    dependencies,
    peerDependencies: { [AGE]: `^${manifest.dependencies[AGE]}` },
    peerDependenciesMeta: { [AGE]: { optional: true } },
  };
});

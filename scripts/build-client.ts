/** `npm run pack:client [FOLDER]` builds `troika-client`, a standalone npm package of `troika/client`. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ENTRIES, MANIFEST, writeBundles } from "./client-package.ts";
import { compile, pack, ROOT } from "./packing.ts";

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
  const files = new Set(ENTRIES.map((entry) => `${entry}.d.ts`));
  for (const file of files) {
    for (const [, name = ""] of readFileSync(join(from, file), "utf8").matchAll(IMPORTED)) {
      if (name.startsWith(".")) files.add(join(dirname(file), name.replace(/\.[jt]s$/, ".d.ts")));
      else if (!/^zod\b/.test(name))
        throw new Error(`${file} imports ${name}, which the client does not install`);
    }
    cpSync(join(from, file), join(to, file));
  }
}

await pack(README, async (directory, scratch) => {
  const declarations = join(scratch, "declarations");
  compile(declarations, "--emitDeclarationOnly");
  copyDeclarations(declarations, join(directory, "types"));
  // Both kinds of module can import CommonJS declarations. A second set would declare incompatible classes.
  writeFileSync(join(directory, "types/package.json"), '{ "type": "commonjs" }\n');
  await writeBundles(directory);
  cpSync(join(ROOT, "node_modules/@exodus/bytes/LICENSE"), join(directory, "LICENSE-exodus-bytes"));
  return MANIFEST;
});

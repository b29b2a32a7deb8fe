/**
 * Tests a clone under npm 10, which ships with Node 20. It uses the real npm and our own scripts, but tiny
 * stand-ins for the Node packages.
 */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { User } from "./user.ts";

const NPM = "../tool/node_modules/.bin/npm";
const user = new User();
beforeAll(() => user.folder("tool").run("npm install --prefix . npm@10"), 120_000);
afterAll(() => user.remove());

test("scripts run on the bundled Node after npm 10 installs, reinstalls or adds a package", async () => {
  const clone = user.folder("clone");
  const optionalDependencies: Record<string, string> = {};
  for (const cpu of ["arm64", "x64"]) {
    const name = `node-linux-${cpu}`;
    user.folder(`${name}/bin`).write("node", `#!/bin/sh\necho bundled for ${cpu}\n`);
    const directory = user.folder(name);
    directory.write(
      "package.json",
      JSON.stringify({ name, version: "1.0.0", cpu, bin: { node: "bin/node" } }),
    );
    await directory.run(`chmod +x bin/node && tar -czf ../${name}.tgz -C .. ${name}`);
    optionalDependencies[name] = `file:../${name}.tgz`;
  }
  user.folder("added").write("package.json", JSON.stringify({ name: "added", version: "1.0.0" }));
  user.folder("clone/scripts").write("link-node.js", readFileSync("scripts/link-node.js"));
  const scripts = { dependencies: manifest.scripts.dependencies, which: "node --version" };
  clone.write("package.json", JSON.stringify({ type: "module", scripts, optionalDependencies }));

  for (const command of ["install", "ci", "install ../added"]) {
    await clone.run(`${NPM} ${command}`);
    expect(await clone.run(`${NPM} run --silent which`), command).toBe(`bundled for ${process.arch}\n`);
  }
});

test("npm 10 leaves the lock file as it is", async () => {
  const clone = user.folder("locked");
  for (const name of ["package.json", "package-lock.json", ".npmrc"]) clone.write(name, readFileSync(name));
  user.folder("locked/cli/node").write("package.json", readFileSync("cli/node/package.json"));
  await clone.run(`${NPM} install --package-lock-only --ignore-scripts`);
  expect(readFileSync(`${clone.path}/package-lock.json`, "utf8")).toBe(
    readFileSync("package-lock.json", "utf8"),
  );
});

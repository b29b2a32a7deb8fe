/** Tests the release archive by unpacking and running it as a user who has no Node on the PATH. */
import { execFileSync } from "node:child_process";
import { chmodSync, globSync, readFileSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { VERSION } from "../../src/config/version.ts";
import { buildArchive } from "../support/archive.ts";
import { freePort } from "../support/ports.ts";
import { User } from "./user.ts";

vi.setConfig({ testTimeout: 200_000, hookTimeout: 400_000 });

const user = new User();
const [prefix, bin, work] = [user.folder("local"), user.folder("local/bin"), user.folder("work")];
const NO_NODE = { PATH: bin.path };
let archive: string;
let installation: string;

beforeAll(async () => {
  archive = await buildArchive(user.home);
  chmodSync(bin.path, 0o750);
  user.folder("local/lib");
  await prefix.run("tar -xf ../release.tar");
  installation = join(prefix.path, globSync("lib/troika-*", { cwd: prefix.path })[0] ?? "");
});
afterAll(() => user.remove());

test("the archive contains two launchers and one directory, and changes no existing directory", () => {
  const paths = execFileSync("tar", ["-tf", archive], { encoding: "utf8", maxBuffer: 2 ** 24 })
    .trim()
    .split("\n");
  expect([...new Set(paths.map((path) => path.split("/", 2).join("/")))]).toEqual([
    expect.stringMatching(`^lib/troika-${VERSION}-${process.arch}-[\\da-f]{8}$`),
    "bin/troika",
    "bin/troika-pool",
  ]);
  expect(paths.at(-3)).toMatch(/^lib\/[^/]+\/package.json$/);
  expect(statSync(bin.path).mode & 0o777).toBe(0o750);
  const notices = readFileSync(join(installation, "NOTICES.txt"), "utf8");
  for (const text of [
    "Node.js is licensed",
    "==== workerd",
    "==== @aztec/bb.js",
    "GNU GENERAL PUBLIC LICENSE",
  ])
    expect(notices).toContain(text);
});

test("the archive and the npm package include the top-level pages that the manual links to", () => {
  const pages = globSync("*.md", { cwd: join(import.meta.dirname, "../..") }).sort();
  expect(pages).toContain("SECURITY.md");
  expect(globSync("*.md", { cwd: installation }).sort()).toEqual(pages);
  // These pages continue CONTRIBUTING.md.
  const continued = manifest.files.filter((file) => file.endsWith("/README.md"));
  expect(continued).toContain("test/README.md");
  expect(globSync(continued, { cwd: installation }).sort()).toEqual(continued.toSorted());
  // npm always includes the README.
  expect([...manifest.files, "README.md"]).toEqual(expect.arrayContaining(pages));
});

test.each([
  ["workerd", "node_modules/@cloudflare/workerd-*/bin/workerd"],
  ["@aztec/bb.js", "node_modules/@aztec/bb.js/build/*/bb"],
])("the license notice for %s lists every Rust crate found in its binary", (name, pattern) => {
  const path = "(?:crates_vendor__|index\\.crates\\.io-\\w+/)\\K[\\w-]+(?=-\\d+\\.)";
  const program = globSync(pattern, { cwd: installation });
  const options = { cwd: installation, encoding: "utf8", env: { ...process.env, LC_ALL: "C" } } as const;
  const crates = new Set(
    execFileSync("grep", ["-aoP", path, ...program], options)
      .trim()
      .split("\n"),
  );
  const notices = readFileSync(join(installation, "NOTICES.txt"), "utf8").split(/^==== /m);
  const words = notices.find((text) => text.startsWith(`${name} `))?.match(/[\w-]+\*?/g) ?? [];
  const isListed = (crate: string) =>
    words.some((word) => (word.endsWith("*") ? crate.startsWith(word.slice(0, -1)) : crate === word));
  expect([...crates].filter((crate) => !isListed(crate))).toEqual([]);
});

test("a server and a pool prove a task, and a user's prover keeps its PATH", async () => {
  const [port, peerPort] = [await freePort(), await freePort()];
  const token = await work.run("troika token ops operator --file variables.json", NO_NODE);
  const peer = `coordinator-1=https://127.0.0.1:${peerPort}`;
  await work.run(
    `troika hosts init hosts --variables variables.json --name ${peer} --public-port ${port}`,
    NO_NODE,
  );
  const variables = {
    ...NO_NODE,
    TROIKA_URL: `https://127.0.0.1:${port}`,
    TROIKA_TOKEN: token.trim(),
    NODE_EXTRA_CA_CERTS: join(work.path, "hosts/coordinator-1/tls/ca.pem"),
  };
  onTestFinished(() => user.endPrograms());
  await work.start("exec troika serve hosts/coordinator-1", NO_NODE).prints(/leader/);
  const run = ["/bin/sh", "-c", 'echo "$PATH" >"$0"', "{output}"];
  work.write("provers.json", JSON.stringify({ circuits: { path: { run } } }));
  await work.run("troika circuits add path --external", variables);
  work.start(
    "exec troika-pool --circuits preimage,path --provers-file provers.json --concurrency 1",
    variables,
  );
  expect(await work.run(`troika submit preimage '{"preimage":["1","2"]}'`, variables)).toContain("verified");
  await work.run("troika submit path '{}' --out path.txt", variables);
  expect(readFileSync(join(work.path, "path.txt"), "utf8")).toBe(`${bin.path}\n`);
});

test("every command loads, and so do the packages for snarkjs, sealing, Noir and SP1", async () => {
  expect(await work.run("troika help pool", NO_NODE)).toContain("--provers-file");
  const script = `
    await Promise.all([import("snarkjs"), import("age-encryption")]);
    await import("./dist/package/worker-sim/prover/thread/noir-witness.js");
    const { SP1_WASM_FILE } = await import("./dist/package/src/proofs/systems/sp1-compressed/verifier-wasm.js");
    fs.accessSync(new URL(import.meta.resolve(SP1_WASM_FILE)));
    const { bbPath } = await import("./dist/package/worker-sim/prover/noir/packages.js");
    fs.accessSync(await bbPath(), fs.constants.X_OK);`;
  execFileSync("bin/node", ["--input-type=module", "-e", script], { cwd: installation });
});

test("a command that needs wrangler points to the npm package", async () => {
  await expect(work.run("troika deploy", NO_NODE)).rejects.toThrow(
    /ended with 1:\ntroika: .*npm package.*\n$/,
  );
});

test("the launcher prints a one-line error if the bundled Node can't run on this machine", async () => {
  // Replace the bundled Node with a binary for another architecture, by setting its ELF header's machine
  // field to SPARC.
  const node = join(installation, "bin/node");
  renameSync(node, `${node}.own`);
  onTestFinished(() => renameSync(`${node}.own`, node));
  work.write("node", readFileSync("/bin/true").fill(2, 18, 19));
  await work.run(`chmod +x node && mv node '${node}'`);
  await expect(bin.run("./troika --version")).rejects.toThrow(/ended with 1:\ntroika: Cannot run .*\n$/);
  // `linux32` makes uname report a 32-bit machine.
  await expect(bin.run("linux32 ./troika --version")).rejects.toThrow(
    /ended with 1:\ntroika: This archive needs Linux on \w+ with glibc 2.28 or later, but this is Linux \w+ with glibc [\d.]+\.\n$/,
  );
});

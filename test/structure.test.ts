/** The direction of imports: from higher layers to lower ones, and never in a cycle. Type imports count. */
import { globSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("..", import.meta.url));

/** Lowest first. A part imports only itself and lower layers, so parts of one layer do not know each other. */
const LAYERS = [
  ["src/raft", "src/state-machine", "src/proofs", "src/telemetry"],
  ["src/config"],
  ["src/api", "src/files"],
  ["src/protocol", "src/client", "process"],
  ["src/replica", "src/router", "src/dashboard", "worker-sim"],
  // The entry points of the Worker.
  ["src"],
  ["cli"],
  ["testing"],
  ["test"],
  ["bench"],
];

type Imports = ReadonlyMap<string, readonly string[]>;

function partOf(file: string): string {
  const folders = posix.dirname(file).split("/");
  return folders.slice(0, folders[0] === "src" ? 2 : 1).join("/");
}

const layerOf = (file: string): number => LAYERS.findIndex((parts) => parts.includes(partOf(file)));

function againstDirection(imports: Imports): readonly string[] {
  return [...imports].flatMap(([file, imported]) =>
    imported
      .filter((name) => partOf(name) !== partOf(file) && layerOf(name) >= layerOf(file))
      .map((name) => `${file} imports ${name}`),
  );
}

/** Files of import cycles, and files that import them. */
function cyclic(imports: Imports): readonly string[] {
  const left = new Map(imports);
  for (let before = -1; before !== left.size; ) {
    before = left.size;
    for (const [file, imported] of left) if (!imported.some((name) => left.has(name))) left.delete(file);
  }
  return [...left.keys()];
}

const folders = LAYERS.flat().filter((part) => !part.includes("/"));
const imports: Imports = new Map(
  globSync(`{${folders}}/**/*.{ts,tsx}`, { cwd: ROOT, exclude: ["**/node_modules"] }).map((file) => {
    const source = readFileSync(posix.join(ROOT, file), "utf8");
    const named = source.matchAll(/\b(?:from |import[ (])"(\.[^"]+\.tsx?)"/g);
    return [file, Array.from(named, ([, name = ""]) => posix.join(posix.dirname(file), name))];
  }),
);

test("the checks report what breaks the rules", () => {
  const layered = new Map([
    ["src/router/a.ts", ["src/router/b/c.ts", "src/api/a.ts", "src/replica/a.ts", "cli/a.ts"]],
  ]);
  expect(againstDirection(layered)).toEqual([
    "src/router/a.ts imports src/replica/a.ts",
    "src/router/a.ts imports cli/a.ts",
  ]);
  expect(cyclic(new Map(Object.entries({ a: ["b"], b: ["c", "d"], c: ["b"], d: [] })))).toEqual([
    "a",
    "b",
    "c",
  ]);
});

test("every file is in a layer, and imports only its own part and lower layers", () => {
  expect([...imports.values()].flat().length).toBeGreaterThan(500);
  expect([...imports.keys()].filter((file) => layerOf(file) < 0)).toEqual([]);
  expect(againstDirection(imports)).toEqual([]);
});

test("there are no import cycles outside the tests", () => {
  expect(cyclic(new Map([...imports].filter(([file]) => partOf(file) !== "test")))).toEqual([]);
});

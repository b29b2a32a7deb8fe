/** Tests that a public bus is accepted in each of circom's forms: inline, in a file, and in both. */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { circuitFiles, recorded } from "../circuits/index.ts";
import { type SealedFixture, startSealedFixture } from "./sealed-fixture.ts";

const { wasm, zkey, sym } = circuitFiles("bus");
const formsOf = (y: number) => [{ p: [1, y] }, { p: { y, x: 1 } }, { "p.x": 1, "p.y": y }];

let setting: SealedFixture;
let recipient: string;
const add = (name: string, ...flags: readonly string[]) =>
  setting.troika("circuits", "add", name, "--zkey", zkey, ...flags);
async function signalNames(name: string) {
  const circuit = await setting.client.circuits.get(name);
  return circuit.source === "registered" ? circuit.signals?.slice(1).map((signal) => signal.name) : [];
}

beforeAll(async () => {
  setting = await startSealedFixture();
  await add("named", "--wasm", wasm);
  await add("listed", "--wasm", wasm, "--sym", sym, "--public", "p[2]");
  recipient = JSON.parse((await setting.troika("key", setting.at("pool.key"), "--json")).text).recipients[0];
  await setting.startPool({ TROIKA_IDENTITY_FILE: setting.at("pool.key") });
}, 60_000);
afterAll(() => setting?.close());

async function prove(circuit: string, input: object, file?: object) {
  const { tasks, files } = setting.client;
  const named = file && { files: { input: await files.upload(Buffer.from(JSON.stringify(file))) } };
  return tasks.wait((await tasks.submit(circuit, { input, ...named })).task_id);
}

test.for(["named", "listed"])("%s: the forms may be mixed, but their values must agree", async (circuit) => {
  const completed = { status: "completed", public_inputs: ["5", "1", "2"] };
  for (const inline of formsOf(2)) {
    expect(await prove(circuit, { ...inline, s: 3 })).toMatchObject(completed);
    for (const file of formsOf(2))
      expect(await prove(circuit, inline, { ...file, s: 3 })).toMatchObject(completed);
  }
  for (const [inline, file] of [
    [{ p: { x: 1, y: 2 } }, { p: [2, 1] }],
    [{ p: [1, 2] }, { p: { y: 1, x: 2 } }],
  ] as const)
    expect((await prove(circuit, inline, { ...file, s: 3 })).error).toContain("p.x differs from input.p.x");
  expect((await prove(circuit, { p: { x: 1, y: 2 } }, { p: [1, 2, 3], s: 3 })).error).toContain(
    "needs 2 values",
  );
});

test("--public names a bus's fields from the .sym file, unless the name was registered without them", async () => {
  await add("native", "--native-witness", "--public", "p[2]");
  expect(await signalNames("native")).toEqual(["p.x", "p.y"]);

  const { files, circuits } = setting.client;
  await circuits.put("flat", {
    system: "groth16",
    verifying_key: recorded("bus").verifying_key,
    signals: [{ name: "signal_0" }, { name: "p", count: 2, from: "input" }],
    artifacts: { wasm: await files.upload(wasm), zkey: await files.upload(zkey) },
  });
  expect(await add("flat", "--wasm", wasm, "--sym", sym, "--public", "p[2]")).toMatchObject({ code: 0 });
  expect(await signalNames("flat")).toEqual(["p"]);
  expect(await prove("flat", { p: [1, 2] }, { p: { x: 1, y: 2 }, s: 3 })).toMatchObject({
    status: "completed",
  });
});

test("--public keeps a bus whole if the name of a field is too long for a signal", async () => {
  const long = readFileSync(sym, "utf8").replace("p.x", `p.${"x".repeat(63)}`);
  const flags = ["--native-witness", "--sym", setting.written("long.sym", long), "--public", "p[2]"];
  expect(await add("long", ...flags)).toMatchObject({ code: 0 });
  expect(await signalNames("long")).toEqual(["p"]);
});

test("a sealed task for a versioned name works as `circuits add` suggests, and beside its source", async () => {
  const { troika, written, at } = setting;
  const { text } = await add("bus-v1", "--wasm", wasm, "--sealed-only");
  const [, suggested = ""] = /troika.* (submit bus-v1 .*?)(?: --url.*)?$/m.exec(text) ?? [];
  const input = `@${written("input.json", '{"p":{"x":1,"y":2},"s":3}')}`;
  const words = suggested
    .split(" ")
    .map((word) => ({ "@input.json": input, "age1…": recipient })[word] ?? word);
  expect(await troika(...words)).toMatchObject({ code: 0 });

  written("bus.circom", "component main {public [p]} = T();");
  const before = process.cwd();
  process.chdir(at());
  try {
    expect(await troika("submit", "bus-v1", input, "--seal", recipient)).toMatchObject({ code: 0 });
  } finally {
    process.chdir(before);
  }
});

test("a command's input.json has the file's signals and the bus once, whatever its check reads", async () => {
  const script = 'test "$(cat input.json)" = "$0" || exit 65; cat "$1"';
  const run = ["sh", "-c", script, '{"s":3,"p.x":1,"p.y":2}', circuitFiles("bus").recorded];
  const circuits = { command: { run, check: ["true", "{files}"] } };
  await add("command", "--native-witness", "--public", "p[2]");
  const PROVERS_FILE = setting.written("command.json", JSON.stringify({ circuits }));
  await setting.startPool({ CIRCUITS: "command", PROVERS_FILE, ARTIFACTS_DIR: setting.at("second") });
  const task = await prove("command", { "p.x": 1, "p.y": 2 }, { p: [1, 2], s: 3 });
  expect(task).toMatchObject({ status: "completed" });
});

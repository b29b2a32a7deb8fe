import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { newIdentity, seal } from "../../src/client/sealed.ts";
import { respondWith, respondWithError, scriptedServer } from "./scripted-server.ts";

const body = await seal(
  "c",
  { input: { p: 2, s: 3 } },
  { recipient: (await newIdentity()).recipient, public: ["p"] },
);
const batchOf = (length: number, circuits: readonly string[]) =>
  Array.from({ length }, (_, index) => ({ ...body, circuit: circuits[index % circuits.length] ?? "" }));

const NOIR_PARAMETERS = [
  { name: "p", visibility: "public" },
  { name: "s", visibility: "private" },
];

/** Starts a cluster whose responses take 200 ms of virtual time. In the circuit `private`, `p` isn't public. */
async function distantCluster() {
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const { url, seen } = await scriptedServer((response) => {
    vi.advanceTimersByTime(200);
    const name = response.req.url?.split("/").at(-1);
    const signals = name === "private" ? [] : [{ name: "p", from: "input", count: 1 }];
    if (response.req.method === "POST") respondWith(200, { items: [] })(response);
    else if (name === "unknown") respondWithError(404, "circuit-unknown", false)(response);
    else if (name === "noir") respondWith(200, { name, abi: { parameters: NOIR_PARAMETERS } })(response);
    else respondWith(200, { name, signals })(response);
  });
  return { tasks: createClient({ url }).tasks, methods: () => seen.map(({ method }) => method) };
}

test.for([[["a", "b", "c", "d"]], [["a", "b", "c", "unknown"]]])(
  "a sealed batch reads each of the circuits %j once",
  async ([circuits = []]) => {
    const { tasks, methods } = await distantCluster();
    await tasks.batch(batchOf(40, circuits));
    expect(methods()).toEqual(["GET", "GET", "GET", "GET", "POST"]);
  },
);

test("no part of a batch is sent if its last task would leak an input", async () => {
  const { tasks, methods } = await distantCluster();
  await expect(tasks.batch([...batchOf(500, ["a"]), ...batchOf(1, ["private"])])).rejects.toThrow("input.p");
  expect(methods()).not.toContain("POST");
});

test("a later part of a batch reads its circuits again once they may have changed", async () => {
  const { tasks, methods } = await distantCluster();
  await tasks.batch(batchOf(501, ["a", "b", "c", "d"]));
  expect(methods()).toEqual(["GET", "GET", "GET", "GET", "POST", "GET", "POST"]);
});

const stored = JSON.parse(JSON.stringify(body));

test.for([
  ["a private input in a stored body", { ...stored, input: { p: 2, s: 3 } }, "input.s"],
  ["a field beside a stored body", { ...stored, s: 3 }, "the field s"],
  ["a field beside a new body", { ...body, s: 3 }, "the field s"],
  ["an expect beside a new body", { ...body, expect: { s: 3 } }, "expect has changed since seal()"],
  ["a new body as sealed", { input: { s: 3 }, sealed: body }, "no envelope"],
  ["a stored body as sealed", { input: { s: 3 }, sealed: stored }, "no envelope"],
] as const)("the client doesn't send %s", async ([, task, reason]) => {
  const { tasks, methods } = await distantCluster();
  await expect(tasks.submit("a", task)).rejects.toThrow(reason);
  await expect(tasks.batch([{ ...task, circuit: "a" }])).rejects.toThrow(reason);
  expect(methods()).not.toContain("POST");
});

test("the client sends a stored body's public inputs, also for Noir", async () => {
  const { tasks, methods } = await distantCluster();
  const noir = { ...stored, circuit: "noir", input: { p: 2, return: 6 } };
  await expect(tasks.batch([{ ...noir, input: { s: 3 } }])).rejects.toThrow("input.s");
  await tasks.batch([noir, { ...stored, circuit: "a", input: { p: 2n ** 70n }, tags: ["u"], s: undefined }]);
  expect(methods().filter((method) => method === "POST")).toHaveLength(1);
});

test("seal refuses a condition inside the input, unless the circuit has signals", async () => {
  const [input, { recipient }] = [{ p: 1, expect: { prefix: "0xab" } }, body.sealed];
  await expect(seal("vm", { input }, { recipient })).rejects.toThrow("input.expect would be passed");
  expect((await seal("c", { input }, { recipient, public: ["p"] })).input).toEqual({ p: 1 });
});

const SIGNALS = [{ name: "out", count: 1 }];

test.for([
  ["circom", { signals: SIGNALS }, { out: 1 }],
  ["Noir", { abi: { parameters: NOIR_PARAMETERS } }, { return: 1 }],
  ["zkVM", {}, { prefix: "0xab", sha256: null }],
] as const)(
  "given a %s circuit, seal refuses an expect that names a private value",
  async ([, parts, valid]) => {
    const sealing = { recipient: body.sealed.recipient, circuit: { name: "c", ...parts } };
    await expect(seal("c", { input: { s: 3 }, expect: { s: 3 } }, sealing)).rejects.toMatchObject({
      kind: "usage",
      message: expect.stringContaining("expect.s is not public"),
    });
    expect((await seal("c", { input: { s: 3 }, expect: valid }, sealing)).expect).toEqual(valid);
  },
);

test("the client doesn't send an expect that names a private signal, in a new or a stored body", async () => {
  const { tasks, methods } = await distantCluster();
  const task = await seal("a", { input: { s: 3 }, expect: { s: 3 } }, { recipient: body.sealed.recipient });
  for (const given of [task, JSON.parse(JSON.stringify(task))])
    await expect(tasks.submit("a", given)).rejects.toThrow("expect.s is not public");
  expect(methods()).not.toContain("POST");
});

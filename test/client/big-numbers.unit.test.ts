/** The numbers here imitate bn.js 5, ethers 5, bignumber.js 11, decimal.js 10 and JSBI 4. */
import { expect, test, vi } from "vitest";
import { decryptText } from "../../src/client/age.ts";
import { createClient, ExactNumber } from "../../src/client/index.ts";
import { newIdentity, seal } from "../../src/client/sealed.ts";
import { BN } from "./bn.ts";

const amount = new BN(10_000);
const ethers = {
  _hex: "0x2710",
  _isBigNumber: true,
  toString: () => "10000",
  toJSON: () => ({ type: "BigNumber", hex: "0x2710" }),
};
const decimal = { s: 1, e: 21, toFixed: () => `1${"0".repeat(21)}`, toJSON: () => "1e+21" };
const jsbi = Object.assign([5], { sign: true, toString: () => "-5" });

/** Returns a client for a cluster whose circuits are named after their proof systems. */
function recording() {
  const lookups: string[] = [];
  const bodies: string[] = [];
  const onWarning = vi.fn(() => expect.unreachable());
  const client = createClient({
    url: "http://localhost",
    onWarning,
    async fetch(url, request) {
      if (request?.method === "POST") {
        bodies.push(String(request.body));
        return Response.json({ items: [] });
      }
      const name = String(url).split("/").at(-1) ?? "";
      lookups.push(name);
      if (name === "missing") return Response.json({ code: "circuit-unknown" }, { status: 404 });
      if (name === "down") return Response.json({ code: "no-leader", retryable: true }, { status: 503 });
      return Response.json(name === "merkle" ? { source: "built-in" } : { system: name });
    },
  });
  return { ...client, lookups, bodies, onWarning };
}

test.each(["groth16", "plonk", "fflonk", "gnark-plonk", "noir"])("%s receives decimals", async (circuit) => {
  const { tasks, bodies, onWarning } = recording();
  const input = { amount, list: [ethers, decimal, jsbi], exact: new ExactNumber("1.10"), big: 7n };
  await tasks.submit(circuit, { input, expect: { out: amount }, tags: [decimal as never] });
  expect(bodies).toEqual([
    '{"input":{"amount":"10000","list":["10000","1000000000000000000000","-5"],"exact":1.10,"big":"7"},"expect":{"out":"10000"},"tags":["1e+21"]}',
  ]);
  expect(onWarning).not.toHaveBeenCalled();
});

test("built-in circuits and verification receive decimals", async () => {
  const { tasks, circuits, bodies } = recording();
  await tasks.submitMerkle({ leaves: [amount] } as never);
  await circuits.verify({ circuit: "groth16", proof: {}, public_inputs: [amount] } as never);
  expect(bodies).toEqual(['{"leaves":["10000"]}', expect.stringContaining('"public_inputs":["10000"]')]);
});

test("other provers receive each library's own JSON, except that bn.js fails the call", async () => {
  const { tasks, bodies } = recording();
  await tasks.submit("sp1", { input: { ethers, decimal } });
  await expect(tasks.submit("sp1", { input: { amount } })).rejects.toThrow("input.amount is a bn.js value");
  expect(bodies).toEqual([JSON.stringify({ input: { ethers, decimal } })]);
});

test("bn.js fails the call in a field that is never converted", async () => {
  const submitted = recording().tasks.submit("groth16", { input: {}, tags: [amount as never] });
  await expect(submitted).rejects.toThrow("tags[0] is a bn.js value");
});

test("a batch looks up each circuit with such a number once, and converts item by item", async () => {
  const { tasks, lookups, bodies } = recording();
  const circuits = ["noir", "external", "noir", "missing"];
  const items = circuits.map((circuit) => ({
    circuit,
    input: { n: circuit === "external" ? ethers : amount },
  }));
  await tasks.batch([...items, { circuit: "plonk", input: { amount: "2710" } }]);
  expect(lookups).toEqual(["noir", "external", "missing"]);
  expect(bodies[0]?.match(/\d{4,}/g)).toEqual(["10000", "2710", "10000", "10000", "2710"]);
});

test("nothing is submitted if the circuit can't be looked up", async () => {
  const { tasks, bodies } = recording();
  const submitted = tasks.submit("down", { input: { amount } }, { retry_for_ms: 0 });
  await expect(submitted).rejects.toMatchObject({ code: "no-leader" });
  expect(bodies).toEqual([]);
});

test("a sealed task's unencrypted inputs are submitted as they are in the envelope", async () => {
  const { identity, recipient } = await newIdentity();
  const body = await seal("groth16", { input: { ethers }, expect: [decimal] as never }, { recipient });
  const { tasks, bodies } = recording();
  await tasks.submit("groth16", body);
  const envelope = JSON.parse(new TextDecoder().decode(await decryptText(body.sealed.envelope, identity)));
  expect(JSON.parse(bodies[0] ?? "").expect).toEqual(envelope.expect);
});

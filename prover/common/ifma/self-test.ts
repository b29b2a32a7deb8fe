// A program that runs each kind of instruction that the IFMA kernel has, and checks one result. It gets a process
// of its own, because a CPU or a sandbox that refuses an instruction kills the whole process.

import { CURVES } from "../curve-parameters.ts";
import { LANES, limbsOf, range, SCALAR_FORMAT } from "../limbs.ts";
import { IFMA_BYTES, IfmaField } from "./field.ts";
import { loadProgram } from "./loader.ts";

const { Fr } = CURVES.bn128;
const { R, limbs, numberBytes } = SCALAR_FORMAT;
const field = new IfmaField(Fr.ORDER, SCALAR_FORMAT, 0);
const [list, pairs, halves] = [IFMA_BYTES, IFMA_BYTES + 256, IFMA_BYTES + 2_048];
const a = field.reserve(2);
const b = a + field.vectorBytes;
field.generator.define("test", () => {
  field.gather(a, list, 2);
  field.multiply(b, [[a, a]], [b]);
  field.split(halves, halves + LANES * numberBytes, b);
  field.join(a, halves, halves + LANES * numberBytes);
  field.scatter(a, list, 2);
});

// Each lane gets a number and its square, so all results are 0.
const memory = new Float64Array(IFMA_BYTES);
const addresses = range(field.lanes).map((lane) => pairs + 2 * lane * numberBytes);
new Int32Array(memory.buffer).set(addresses, list / 4);
for (const [lane, address] of addresses.entries()) {
  const value = Fr.inv(BigInt(lane + 3));
  memory.set(
    [value, Fr.sqr(value)].flatMap((each) => limbsOf(Fr.mul(each, R), limbs)),
    address / 8,
  );
}
loadProgram(field.compile(), memory)("test")();
if (memory.subarray(pairs / 8, halves / 8).every((limb) => limb === 0)) console.log("passed");

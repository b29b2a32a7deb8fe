/** Builds an .r1cs file that has only a header, with one output and these numbers of public inputs and constraints. */
export function r1cs(inputs: number, constraints = 1): Buffer {
  const words = [1, 1, 1, 64, 0, 32, ...Array(8).fill(0), 4, 1, inputs, 0, 4, 0, constraints];
  return Buffer.concat([Buffer.from("r1cs"), Buffer.from(Uint32Array.from(words).buffer)]);
}

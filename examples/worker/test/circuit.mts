/** The circuit and the inputs that the tests use. To test your own circuit, change only this file. */

export const FILES = { wasm: "circuit/factors.wasm", zkey: "circuit/factors.zkey" };
export const PUBLIC_INPUTS = ["n"];

/** A private value of `VALID`, which must never be stored. */
export const SECRET = "2147483647";
export const VALID = { n: "6442450941", a: SECRET, b: "3" };
export const OTHER_VALID = { n: "391", a: "17", b: "23" };
/** Has the right signals, but violates a constraint. */
export const UNTRUE = { ...VALID, n: "7" };

/**
 * Tests the bundled verifier Web Worker with each protocol and curve. The browser tests cover the page that
 * uses it.
 */
import { expect, test } from "vitest";
import { dashboardFiles } from "../../src/dashboard/build.ts";
import { circuitDefinition, vkHashOf } from "../../src/proofs/registered/index.ts";
import { recorded, SCHEMES } from "../circuits/index.ts";

let listener: (message: object) => void;
new Function("addEventListener", (await dashboardFiles())["verify.js"] ?? "")(
  (_: string, given: typeof listener) => {
    listener = given;
  },
);
const ask = (data: object) => new Promise((postMessage) => listener({ data, ports: [{ postMessage }] }));

test.each(SCHEMES)("verifies $protocol on $curve, and computes the registered key hash", async (scheme) => {
  const check = { ...recorded("mul", scheme), task_id: "task", circuit: "mul", registered: true };
  const keyHash = vkHashOf(
    circuitDefinition.parse({ system: scheme.protocol, verifying_key: check.verifying_key, signals: [] }),
  );
  expect(await ask(check)).toMatchObject({ valid: true, key_hash: keyHash });
  expect(await ask({ ...check, public_inputs: ["7", "2"] })).toMatchObject({ valid: false });
});

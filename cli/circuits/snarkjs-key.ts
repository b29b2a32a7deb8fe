/** Recognizes snarkjs's verification_key.json, which is easy to mistake for a definition or a gnark key. */
import { Problem } from "../../process/problem.ts";

export function rejectSnarkjsKey<Json>(json: Json, expected: string): Json {
  const { nPublic, system } = Object(json);
  if (nPublic === undefined || system !== undefined) return json;
  throw new Problem(
    `This file is not ${expected}, but a snarkjs verifying key. To register a circom circuit, pass --wasm FILE and --zkey FILE instead.`,
  );
}

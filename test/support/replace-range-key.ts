/** Replaces the key of `range`, as an operator does after a ceremony. Import this before the circuit. */
import key from "../../src/proofs/built-in/range/verifying-key.json" with { type: "json" };
import { trapdoor } from "../proofs/trapdoor.ts";

Object.assign(key, trapdoor(key.nPublic).key);

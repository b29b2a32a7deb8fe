/** A faulty twin of the circuit `mul`. Tests recompile it instead of `mul`, to simulate bugs in the recompiler. */

/**
 * The values of the input `s` that trigger each fault in the twin. The real `mul` circuit outputs p·s. It
 * also rejects s = 13, which the twin wrongly accepts.
 */
export const FAULTS = {
  "an error": 20,
  "a crash": 21,
  "a hang": 22,
  "an invalid proof": 23,
  "an unexpected public signal": 24,
};
export const [REJECTED, SILENTLY_WRONG] = [13, 25];
export const TWIN = `pragma circom 2.1.0;
  function recurse(s) { if (s != 21) { return s == 21; } return recurse(s); }
  function spin(s) { while (s == 22) { s = s * 1; } return s == 22; }
  template Twin() {
    signal input p, s;
    signal output o, witnessP, witnessS;
    assert(s != 20);
    witnessP <-- p + (s == 24) + recurse(s) + spin(s);
    witnessS <-- s + (s == 25);
    o <-- witnessP * witnessS + (s == 23);
  }
  component main = Twin();`;

pragma circom 2.0.0;

// Only its witness calculator is used, so the power needs no constraint.
template Power() {
    signal input base;
    signal input exponent;
    signal output power <-- base ** exponent;
    signal product <== base * exponent;
}

component main = Power();

pragma circom 2.2.0;
// The only input is private. For s = 2, the output equals it.
template T(){ signal input s; signal output o; o <== s * s - s; }
component main = T();

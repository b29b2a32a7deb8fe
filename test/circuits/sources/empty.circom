pragma circom 2.2.0;
template T(n){ signal input none[n]; signal input p; signal input s; signal output o; o <== p * s; }
component main {public [none, p]} = T(0);

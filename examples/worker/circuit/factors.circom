pragma circom 2.1.0;

// The prover knows two numbers with the product n. A real circuit would exclude 1 and n.
template Factors() {
    signal input n;
    signal input a;
    signal input b;
    n === a * b;
}

component main { public [n] } = Factors();

pragma circom 2.2.0;

// The fields are not in alphabetical order, so that sorted keys give another result.
bus Point() { signal y; signal x; }
bus Line() { Point() ends[2]; signal colour[2]; }

template Shapes() {
  input Line() line;
  input Point() hidden[2];
  signal input m[2][2];
  signal input one[1];
  signal input s;
  output Point() o;
  o.y <== (hidden[0].y + 2 * hidden[0].x + 3 * hidden[1].y + 5 * hidden[1].x) * line.ends[1].x;
  o.x <== (m[1][0] + one[0]) * s;
}
component main {public [line, m, one]} = Shapes();

#!/usr/bin/env node
/**
 * A toy stand-in for the three programs of a proof system. Its "proof" is just a claim about the sum of the
 * squares in a range.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const read = (path) => JSON.parse(readFileSync(path, "utf8"));

const programs = {
  range(input) {
    const { from, to } = read(input);
    let sum = 0;
    for (let n = from; n < to; n++) sum += n * n;
    return { from, to, sum };
  },

  aggregate(directory) {
    const parts = readdirSync(directory).map((name) => read(join(directory, name)));
    return parts
      .sort((a, b) => a.from - b.from)
      .reduce((left, right) => {
        if (left.to !== right.from) throw new Error("the ranges aren't adjacent");
        return { from: left.from, to: right.to, sum: left.sum + right.sum };
      });
  },

  verify(input, proof) {
    const { from, to } = read(input);
    const claim = read(proof);
    const below = (n) => ((n - 1) * n * (2 * n - 1)) / 6;
    if (claim.from !== from || claim.to !== to || claim.sum !== below(to) - below(from))
      throw new Error("the proof is not valid");
    return { valid: true, ...claim };
  },
};

const [program, output, ...paths] = process.argv.slice(2);
writeFileSync(output, JSON.stringify(programs[program](...paths)));

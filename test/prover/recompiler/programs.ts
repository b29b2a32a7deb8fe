// Generates random circom programs, with loops, branches, functions, arrays, components and buses. They
// accept every input, so that a comparison always covers the entire program.

import type { CurveName } from "../../../prover/files/binary-files.ts";
import { type Random, seeded } from "../../proofs/random.ts";
import { calculatorPair, compileCircom, randomElement } from "./differential.ts";

export const BINARY_OPERATORS = "+ - * ** << >> & | ^ < <= > >= == != && ||".split(" ");
export const DIVISIONS = ["/", "\\", "%"];
/**
 * The operators to pick from, weighted toward arithmetic. Too many comparisons would soon reduce every value
 * to 0 or 1.
 */
const WEIGHTED_OPERATORS = [...BINARY_OPERATORS, ..."+++++-----****^^"];
const INPUTS_PER_PROGRAM = 20;

const repeat = (count: number, line: (i: number) => string) =>
  Array.from({ length: count }, (_, i) => line(i)).join("\n");

/**
 * Generates one random program from a seed. Every generated function and template declares `x`, `y`, `row[3]`
 * and `grid[2][3]`, so that any statement can use these variables.
 */
class ProgramGenerator {
  readonly #random: Random;
  readonly #id: number;
  readonly #curve: CurveName;
  readonly #functions: string[] = [];
  readonly #counters: string[] = [];

  constructor(seed: number, curve: CurveName) {
    this.#random = seeded(seed);
    this.#id = seed;
    this.#curve = curve;
  }

  #oneOf(...choices: (() => string)[]): string {
    return this.#random.pick(choices)();
  }

  #index(length: number): string {
    return `${this.#random.pick([this.#random.below(length), "x", "y", ...this.#counters])} % ${length}`;
  }

  /** Picks a row of `grid`. The index is a constant, which circom requires for selecting an entire row. */
  #gridRow(): string {
    return `grid[${this.#random.below(2)}]`;
  }

  #variable(): string {
    return this.#random.pick([
      "x",
      "y",
      `row[${this.#index(3)}]`,
      `grid[${this.#index(2)}][${this.#index(3)}]`,
    ]);
  }

  #expression(depth = 2): string {
    if (depth === 0) return this.#variable();
    const { pick, below } = this.#random;
    const operand = () => this.#expression(below(depth));
    const [operator, constant, divisor] = [
      pick(WEIGHTED_OPERATORS),
      randomElement(this.#random, this.#curve),
      this.#variable(),
    ];
    return this.#oneOf(
      () => `(${operand()} ${operator} ${operand()})`,
      () => `(${operand()} ${operator} ${this.#expression(depth - 1)})`,
      () => `(${operand()} ${operator} ${constant})`,
      () => `(${constant} ${operator} ${operand()})`,
      () => `(${operand()} ${pick(DIVISIONS)} (${divisor} + !${divisor}))`,
      () => `(${pick(["-", "~", "!"])}${operand()})`,
    );
  }

  #loop(depth: number): string {
    const i = `i${depth}`;
    this.#counters.push(i);
    const body = this.#statements(2, depth - 1);
    this.#counters.pop();
    return this.#oneOf(
      () => `for (${i} = 0; ${i} < 3; ${i}++) {\n${body}\n}`,
      () => `${i} = ${this.#expression()} & 3;\nwhile (${i} > 0) {\n${body}\n${i}--;\n}`,
    );
  }

  #statements(count: number, depth = 2): string {
    const { pick } = this.#random;
    const simple = [
      () => `${this.#variable()} = ${this.#expression(3)};`,
      () => `${this.#variable()} ${pick(["+=", "-=", "*=", "^="])} ${this.#expression()};`,
      () => `${this.#variable()} = ${this.#expression()} ? ${this.#expression()} : ${this.#variable()};`,
      () => pick([`row = ${this.#gridRow()};`, `${this.#gridRow()} = row;`, `log(${this.#expression()});`]),
      () => `y += recursive${this.#id}(${this.#expression()}, x & 3);`,
      ...this.#functions.map((name) => () => `row = ${name}(${this.#expression()}, ${this.#gridRow()});`),
    ];
    const block = () => `{\n${this.#statements(2, depth - 1)}\n}`;
    const nested = [
      () => this.#loop(depth),
      () => `if (${this.#expression()} & 1) ${block()} else ${block()}`,
    ];
    return repeat(count, () => this.#oneOf(...simple, ...(depth > 0 ? nested : [])));
  }

  #body(scalar: string, array: string): string {
    return `var x = ${scalar}; var y = ${array}[1] - x; var row[3] = ${array}; var i1; var i2;
      var grid[2][3] = [[x + 1, y * 3, row[2] >> 1], [row[0], -x, row[1] & 255]];
      ${this.#statements(4)}`;
  }

  #function(name: string): string {
    const source = `function ${name}(first, others) {
      ${this.#body("first", "others")}
      if (${this.#expression()} & 1) { return ${this.#gridRow()}; }
      row[0] += x + y;
      return row;
    }`;
    this.#functions.push(name);
    return source;
  }

  #buses(): { declarations: string; statements: string } {
    const id = this.#id;
    return {
      declarations: `bus Point${id}() { signal u; signal v[3]; }
        bus Path${id}(n) { signal weight; Point${id}() points[n]; }
        template Walk${id}(n) {
          input Path${id}(n) path; output Point${id}() last;
          ${this.#body("path.weight + path.points[0].u", "path.points[n - 1].v")}
          last.u <-- x + y; last.v <-- row;
        }`,
      statements: `component walks[2]; Point${id}() points[3];
        points[0].u <-- x; points[0].v <-- row;
        for (var k = 0; k < 2; k++) {
          walks[k] = Walk${id}(k + 1);
          walks[k].path.weight <-- ${this.#expression()};
          for (var j = 0; j <= k; j++) { walks[k].path.points[j] <== points[j]; }
          points[k + 1] <== walks[k].last;
          y += walks[k].last.v[k];
        }`,
    };
  }

  generate(withBuses: boolean): string {
    const id = this.#id;
    const { pick } = this.#random;
    const functions = repeat(2, (i) => this.#function(`function${id}_${i}`));
    const buses = withBuses ? this.#buses() : { declarations: "", statements: "" };
    // The two `Part` components sometimes get different parameters. That covers the case in which circom
    // looks up their signals at run time.
    return `function recursive${id}(x, n) {
        if (n == 0) { return ${randomElement(this.#random, this.#curve)}; }
        return x ${pick(WEIGHTED_OPERATORS)} recursive${id}(x * x + n, n - 1);
      }
      ${functions}
      ${buses.declarations}
      template Part${id}(n) {
        signal input in[3]; signal output out[n]; signal product;
        product <== in[0] * in[1];
        ${this.#body("in[2]", "in")}
        for (var k = 0; k < n; k++) { out[k] <-- row[k] + ${this.#expression()}; }
      }
      template Program${id}() {
        signal input first; signal input others[3]; signal output out[3];
        ${this.#body("first", "others")}
        component parts[2];
        for (var k = 0; k < 2; k++) {
          parts[k] = Part${id}(${pick(["3", "k + 2"])});
          for (var j = 0; j < 3; j++) { parts[k].in[j] <-- row[j] + ${this.#expression()}; }
          x += parts[k].out[k] * parts[0].out[1];
        }
        ${buses.statements}
        for (var k = 0; k < 3; k++) { out[k] <-- x + 3 * y + 5 * row[k] + 7 * grid[0][k] + 11 * grid[1][k]; }
      }`;
  }
}

export interface CompilerOptions {
  /** The path to the circom2 package's `cli.js`, for testing a different compiler version. */
  readonly compiler?: string | undefined;
  /** Whether the programs use buses, which require circom 2.2. Defaults to true. */
  readonly buses?: boolean;
}

/**
 * Generates `count` random programs and compiles them into one calculator. Runs its original and recompiled
 * versions on random inputs, and returns any differences between their witnesses.
 */
export async function compareRandomPrograms(
  curve: CurveName,
  firstSeed: number,
  count: number,
  { compiler, buses = true }: CompilerOptions = {},
): Promise<string[]> {
  const instance = (i: number) => `component p${i} = Program${firstSeed + i}(); p${i}.first <== in[${i}][3];
    for (var j = 0; j < 3; j++) { p${i}.others[j] <== in[${i}][j]; }`;
  const source = `pragma circom ${buses ? "2.2.0" : "2.0.0"};
    ${repeat(count, (i) => new ProgramGenerator(firstSeed + i, curve).generate(buses))}
    template Main() { signal input in[${count}][4]; ${repeat(count, instance)} }
    component main = Main();`;
  const { difference } = await calculatorPair(compileCircom(source, curve, compiler));
  const generators = Array.from({ length: count }, (_, i) => seeded(firstSeed + i));
  const input = () =>
    generators.map((random) => Array.from({ length: 4 }, () => String(randomElement(random, curve))));
  return Array.from({ length: INPUTS_PER_PROGRAM }, () => difference({ in: input() }) ?? []).flat();
}

// Checks the x64 encoder and the generated programs against GNU's disassembler. No AVX-512 code runs here.

import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { CURVE_NAMES } from "../../../prover/common/curve-parameters.ts";
import { flatten } from "../../../prover/common/generator.ts";
import { compileAdditions } from "../../../prover/common/ifma/additions.ts";
import { type Mnemonic, type Operand, scalar, vector } from "../../../prover/common/ifma/encoding.ts";
import { compileFft } from "../../../prover/common/ifma/fft.ts";
import { REACH } from "../../../prover/common/ifma/x64-generator.ts";
import { range } from "../../../prover/common/limbs.ts";
import { seeded } from "../../proofs/random.ts";

const NAMES_64 = [
  "rax",
  "rcx",
  "rdx",
  "rbx",
  "rsp",
  "rbp",
  "rsi",
  "rdi",
  ...range(8).map((i) => `r${i + 8}`),
];
const NAMES_32 = NAMES_64.map((name, i) => (i < 8 ? `e${name.slice(1)}` : `${name}d`));
const hex = (value: number) => `0x${value.toString(16)}`;

/** Returns the instructions in Intel's syntax, without the sizes of their memory operands. */
function disassemble(bytes: Uint8Array): string[] {
  using directory = mkdtempDisposableSync(join(tmpdir(), "troika-x64-"));
  const file = join(directory.path, "code");
  writeFileSync(file, bytes);
  const flags = ["-D", "-b", "binary", "-m", "i386:x86-64", "-M", "intel", "--no-show-raw-insn"];
  const listing = execFileSync("objdump", [...flags, file], { encoding: "utf8", maxBuffer: 50e6 });
  return [...listing.matchAll(/^ +\w+:\t(.*)/gm)].map(([, text = ""]) =>
    text
      .replace(/\w+ PTR /, "")
      .replace(/QWORD BCST /, "all ")
      .replace(/ +/g, " ")
      .trim(),
  );
}

function expectListing(
  cases: readonly (readonly [code: Parameters<typeof flatten>[0], text: string])[],
): void {
  expect(disassemble(Uint8Array.from(flatten(cases.map(([code]) => code))))).toEqual(
    cases.map(([, text]) => text),
  );
}

test("vector instructions disassemble to their operands", () => {
  const random = seeded(1);
  const textOf = (operand: Operand) =>
    typeof operand === "number"
      ? `zmm${operand}`
      : `${operand.isBroadcast ? "all " : ""}[${NAMES_64[operand.base]}+${hex(operand.displacement)}]`;
  const register = () => random.below(32);
  const memory = () => ({ base: random.below(16), displacement: random.below(2 ** 31) });
  const source = () => random.pick([register(), memory(), { ...memory(), isBroadcast: true }]);
  const binary = "vpunpcklqdq vpunpckhqdq vpaddq vpsubq vpandq vpxorq vpmullq vpmadd52luq vpmadd52huq vmulpd";
  const forms: [string, () => Operand[], hasImmediate?: true][] = [
    [binary, () => [register(), register(), source()]],
    ["vcvtpd2qq vcvtqq2pd", () => [register(), source()]],
    ["vmovdqu64", () => [register(), random.pick([register(), memory()])]],
    ["vpbroadcastq vbroadcasti32x4 vbroadcasti64x4", () => [register(), memory()]],
    ["vpsllq vpsrlq vpsraq", () => [register(), source()], true],
    ["vpternlogq", () => [register(), register(), source()], true],
    ["vinserti32x4 vinserti64x4", () => [register(), register(), memory()], true],
  ];
  for (const _ of range(3)) {
    expectListing(
      range(20).flatMap(() => {
        const immediate = random.below(256);
        const [value, to] = [register(), memory()];
        const stored = `${textOf(to)},${textOf(value)}`;
        return [
          ...forms.flatMap(([names, draw, hasImmediate]) =>
            names.split(" ").map((name) => {
              const operands = draw();
              const texts = [...operands.map(textOf), ...(hasImmediate ? [hex(immediate)] : [])];
              return [
                vector(name as Mnemonic, operands, hasImmediate && immediate),
                `${name} ${texts}`,
              ] as const;
            }),
          ),
          [vector("vmovdqu64 store", [value, to]), `vmovdqu64 ${stored}`],
          [vector("vextracti32x4", [value, to], 3), `vextracti32x4 ${stored},0x3`],
          [vector("vextracti64x4", [value, to], 1), `vextracti64x4 ${stored},0x1`],
        ] as const;
      }),
    );
  }
});

test("scalar instructions disassemble to their operands", () => {
  expectListing([
    [scalar.call(0x1234), "call 0x1234"],
    [scalar.jumpIfBelow(-5), "jb 0x0"],
    [scalar.moveStack(-16), "add rsp,0xfffffffffffffff0"],
    ...range(256).flatMap((i) => {
      const [a, b] = [i >> 4, i & 15];
      const [memory, place] = [{ base: b, displacement: -8 }, `[${NAMES_64[b]}-0x8]`];
      return [
        [scalar.set32(a, i), `mov ${NAMES_32[a]},${hex(i)}`],
        [scalar.load32(a, memory), `mov ${NAMES_32[a]},${place}`],
        [scalar.store32(memory, a), `mov ${place},${NAMES_32[a]}`],
        [scalar.add32(a, b), `add ${NAMES_32[a]},${NAMES_32[b]}`],
        [scalar.add32(a, memory), `add ${NAMES_32[a]},${place}`],
        [scalar.multiply32(a, memory, i), `imul ${NAMES_32[a]},${place},${hex(i)}`],
        [scalar.compare32(a, b), `cmp ${NAMES_32[a]},${NAMES_32[b]}`],
        [scalar.moveIfAbove32(a, b), `cmova ${NAMES_32[a]},${NAMES_32[b]}`],
        [scalar.move64(a, b), `mov ${NAMES_64[a]},${NAMES_64[b]}`],
        [scalar.add64(a, b), `add ${NAMES_64[a]},${NAMES_64[b]}`],
        [scalar.push(a), `push ${NAMES_64[a]}`],
        [scalar.pop(a), `pop ${NAMES_64[a]}`],
        [scalar.prefetch(memory), `prefetcht0 ${place}`],
      ] as const;
    }),
  ]);
});

const LAYOUT = { inverse: 0, point: 0, firsts: 0, seconds: 4_096, signs: 8_192, slots: 32_768, ifma: 16_384 };

test.for(
  CURVE_NAMES.flatMap((curve) => [
    { name: `additions on ${curve}`, compile: () => compileAdditions(curve, LAYOUT).program },
    { name: `FFTs on ${curve}`, compile: () => compileFft(curve, 192) },
  ]),
)("the code for $name accesses only its frames and the memory", ({ compile }) => {
  const { bytes, memory_bytes } = compile();
  const listing = disassemble(bytes);
  /** The registers that hold the memory's start plus an address that doesn't exceed the limit. */
  const confined = new Set<string>();
  let accesses = 0;
  for (const [i, text] of listing.entries()) {
    expect(text).not.toMatch(/\(bad\)|^\w+ [re][sd]i\b/);
    const [, base, displacement = ""] = /\[(\w+)([+-]\w+)\]/.exec(text) ?? [];
    expect(text.includes("[")).toBe(base !== undefined);
    if (base !== undefined && base !== "rbp") {
      expect(base === "rdi" || confined.has(base), text).toBe(true);
      expect(Number(displacement.slice(1)) + 64).toBeLessThanOrEqual(base === "rdi" ? memory_bytes : REACH);
      expect(displacement[0]).toBe("+");
      accesses++;
    }
    if (/^(call|ret|jb)/.test(text)) confined.clear();
    const written = /^\w+ (\w+)/.exec(text)?.[1] ?? "";
    const number = Math.max(NAMES_32.indexOf(written), NAMES_64.indexOf(written));
    const [wide = "", narrow] = [NAMES_64[number], NAMES_32[number]];
    confined.delete(wide);
    if (listing.slice(i - 2, i + 1).join("; ") === `cmp ${narrow},esi; cmova ${narrow},esi; add ${wide},rdi`)
      confined.add(wide);
  }
  expect(accesses).toBeGreaterThan(100);
});

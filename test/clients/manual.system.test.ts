/**
 * Runs the example programs from docs/languages.md, each client's README and examples/gnark, following their
 * installation instructions.
 */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { startGuarded } from "../../process/guarded.ts";
import { LAUNCHER } from "../../process/installation.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { examplesOf, textOf } from "../docs/examples.ts";
import { BUILD_MS, hasToolchains, inCheckout, shell, TOOL_ENV } from "./programs.ts";

let root: string;
let cluster: TestCluster;

/** The commands for each language. `build` compiles the file `source` into the program `$1`. */
const LANGUAGES = {
  python: {
    prepare: "python3 -m venv venv",
    source: "main.py",
    build: 'cp main.py "$1.py"',
    run: "python3 program.py",
  },
  rust: {
    // Reuse the client's lock file, because those dependency versions are already compiled.
    prepare: "cargo init --quiet --vcs none --name program && cp ../repository/clients/rust/Cargo.lock .",
    source: "src/main.rs",
    build:
      'cargo add --quiet serde -F derive && cargo build --quiet && cp "$CARGO_TARGET_DIR/debug/program" "$1"',
    run: "./program",
  },
  go: {
    prepare: "go mod init program && mkdir troika && cp ../repository/clients/go/troika.go troika/",
    source: "main.go",
    build: 'go vet -trimpath . && go build -trimpath -o "$1" .',
    run: "./program",
  },
};

const SECRET = "7654321";
/** Additions to the gnark example. If B is 2, 3 or 4, they cause an error or a panic that quotes A. */
const GNARK_FAULTS = `package main

import (
	"fmt"
	"math/big"

	"github.com/consensys/gnark/constraint/solver"
	"github.com/consensys/gnark/frontend"
	"github.com/consensys/gnark/std/math/emulated"

	"prover/troika"
)

type hinter interface {
	NewHintForId(solver.HintID, int, ...frontend.Variable) ([]frontend.Variable, error)
}

var gnarksOwn = emulated.InverseHint

const namedID = 7

func init() {
	solver.RegisterHint(quoting)
	solver.RegisterNamedHint(named, namedID)
}

func named(_ *big.Int, in, _ []*big.Int) error {
	if in[1].Int64() == 8 {
		panic(in[0].String())
	}
	return nil
}

func quoting(_ *big.Int, in, _ []*big.Int) error {
	switch in[1].Int64() {
	case 2:
		return fmt.Errorf("%s is not a byte", in[0])
	case 3:
		panic(in[0].String())
	case 5:
		return fmt.Errorf("%w: %s", troika.ErrNoProof, in[0])
	case 6:
		return fmt.Errorf("%w: %s", troika.ErrMachine, in[0])
	case 7:
		return fmt.Errorf("%w: %s", troika.ErrTransient, in[0])
	}
	return nil
}

func unparsable(a, b *big.Int) any {
	if b.Int64() == 4 {
		return a.String() + "?"
	}
	return a
}
`;

const variablesIn = (directory: string) => ({
  TROIKA_URL: cluster.url,
  INIT_CWD: "",
  PATH: `${join(directory, "venv/bin")}:${process.env.PATH}`,
});

function run(directory: string, script: string): Promise<string> {
  const troika = [process.execPath, ...LAUNCHER].map((part) => `'${part}'`).join(" ");
  return shell(directory, `troika() { ${troika} "$@"; }\n${script}`, variablesIn(directory));
}

function startPool(directory: string, circuit: string): void {
  const own = { CIRCUITS: circuit, DRAIN_MS: "0", ARTIFACTS_DIR: join(directory, "artifacts") };
  const pool = startGuarded({
    command: process.execPath,
    args: [...LAUNCHER, "pool", "--provers-file", "provers.json"],
    cwd: directory,
    env: { ...TOOL_ENV, ...variablesIn(directory), ...own },
    grace_ms: 2_000,
  });
  for (const output of [pool.stdout, pool.stderr]) output.on("data", (text) => console.log(String(text)));
  onTestFinished(pool.end);
}

function blocksOf(markdown: string, language: string): string[] {
  return examplesOf("", markdown).flatMap((example) => (example.language === language ? example.text : []));
}

describe.skipIf(!hasToolchains)("the manual's programs in other languages", { timeout: BUILD_MS }, () => {
  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), "troika-languages-"));
    for (const part of ["clients", "examples/gnark"])
      cpSync(inCheckout(part), join(root, "repository", part), { recursive: true });
    const commit = "git -c user.name=test -c user.email=test@localhost commit -qm clients";
    await shell(join(root, "repository"), `git init -q && git add . && ${commit}`);
    cluster = await startCluster({ pool: { CIRCUITS: "preimage" }, variables: { REPLICAS: "1" } });
  });

  afterAll(async () => {
    await cluster?.close();
    rmSync(root, { recursive: true, force: true });
  });

  test.for(Object.entries(LANGUAGES))(
    "the %s examples obtain a verified proof and run a pipeline",
    async ([language, steps]) => {
      const directory = join(root, language);
      const read = (name: string) => readFileSync(join(directory, name), "utf8");
      async function build(name: string, code = ""): Promise<void> {
        writeFileSync(join(directory, steps.source), code);
        await run(directory, `set -- ${name}; ${steps.build}`);
      }
      mkdirSync(directory);
      const page = textOf("languages");
      const [, install = ""] = new RegExp(`## ${language}\n\nInstall it with \`(.+)\``, "i").exec(page) ?? [];
      await run(
        directory,
        `${steps.prepare}\n${install.replace("URL", pathToFileURL(join(root, "repository")).href)}`,
      );
      await build("program", blocksOf(page, language)[0]);
      const printed = await run(directory, steps.run);
      const { task_id, proof, public_inputs } = JSON.parse(read("result.json"));
      expect(["proof.json", "public.json"].map((name) => JSON.parse(read(name)))).toEqual([
        proof,
        public_inputs,
      ]);
      expect(await cluster.client.tasks.get(task_id)).toMatchObject({
        status: "completed",
        proof,
        public_inputs,
      });
      expect(printed).toContain(public_inputs[0]);

      const circuit = `join-${language}`;
      const readme = readFileSync(inCheckout(`clients/${language}/README.md`), "utf8").replaceAll(
        /(?<="|add )join(?="| )/g,
        circuit,
      );
      // helpers.system.test.ts runs the wrapper.
      const withoutWrapper = readme.replace(/^### Wrap a binary$.*?^(?=#+ )/ms, "");
      const [prover, pipeline, ...others] = blocksOf(withoutWrapper, language);
      await build("prover", prover);
      await build("program", pipeline);
      writeFileSync(join(directory, "provers.json"), blocksOf(readme, "json").join(""));
      await run(
        directory,
        `printf K > key.bin; printf C > chain.bin; ${/troika circuits add [^`]+/.exec(readme)}`,
      );
      startPool(directory, circuit);
      await run(directory, steps.run);
      expect(read("proof.bin")).toBe("KCKK");

      // The rest tests the README's service example. Python's equivalent is examples/service, which has its
      // own test.
      if (language === "python") return;
      await build("program", others.at(-1));
      const tag = "shop";
      // Simulate a task that the service submitted before a restart.
      await cluster.client.tasks.submit(circuit, { input: { block: 5 }, name: "5", tags: [tag] });
      const orders = "printf '%s\\n' '7 seven' 'no order' '0 first' '8 eight'";
      expect(await run(directory, `${orders} | ${steps.run}`)).toContain("order 0 is failed");
      expect(["5", "7", "8"].map((order) => read(`results/${order}`))).toEqual(["K", "Kseven", "Keight"]);
      const { items: left } = await cluster.client.tasks.list({ tag });
      expect(left).toMatchObject([{ name: "0" }]);
      for (const { task_id: id } of left) await cluster.client.tasks.delete(id);
    },
  );

  test("a Go program can import the client from a local clone", async () => {
    const directory = join(root, "go-clone");
    mkdirSync(directory);
    const [program = ""] = blocksOf(textOf("languages"), "go");
    writeFileSync(join(directory, "main.go"), program.replace('"program/troika"', '"troika"'));
    const readme = readFileSync(inCheckout("clients/go/README.md"), "utf8");
    const edit = String(/go mod edit [^`]+/.exec(readme)).replace("CLONE", "../repository");
    expect(await run(directory, `go mod init program\n${edit}\ngo run -trimpath .`)).toMatch(/^\[\d+ \d+\]/);
  });

  const gnarkSteps = blocksOf(readFileSync(inCheckout("examples/gnark/README.md"), "utf8"), "sh");

  test("the cluster verifies a proof from examples/gnark, and an invalid input fails without retries", async () => {
    const directory = join(root, "repository/examples/gnark");
    const [build = "", register = "", trial = "", proving = ""] = gnarkSteps;
    await run(directory, `${build}\ngo vet .\n${register}`);
    expect(await run(directory, `${trial.trim()} 2>&1`)).toContain("The proof is valid.");
    startPool(directory, "factors-v1");
    await run(directory, proving.replace(/^troika pool .*/, ""));
    expect(JSON.parse(readFileSync(join(directory, "result/public.json"), "utf8"))).toEqual(["391", "40"]);
    const { task_id } = await cluster.client.tasks.submit("factors-v1", {
      input: { Product: 392, A: 17, B: 23 },
    });
    expect(await cluster.client.tasks.wait(task_id)).toMatchObject({ status: "failed", attempt: 1 });
  });

  test.for(["BN254", "BLS12_381"])("on %s, examples/gnark never prints a private value", async (curve) => {
    const directory = join(root, `repository/examples/gnark-${curve}`);
    const source = readFileSync(inCheckout("examples/gnark/main.go"), "utf8")
      .replace("ecc.BN254", `ecc.${curve}`)
      // gnark solves this many independent hints on other goroutines. Its own hint inverts B modulo 11.
      .replace(
        /Define\(api frontend.API\) error \{/,
        "$&\nfor range 200 { api.NewHint(quoting, 1, c.A, c.B) }\napi.NewHint(gnarksOwn, 1, 8, 1, 11, c.B)" +
          "\napi.Compiler().(hinter).NewHintForId(namedID, 1, c.A, c.B)",
      )
      .replace(
        /groth16\.Prove\(.*/,
        '$&\nif job.Input.B == "9" { err = fmt.Errorf("out of memory at %s", job.Input.A) }',
      )
      .replace("A: a,", "A: unparsable(a, b),");
    mkdirSync(directory);
    writeFileSync(join(directory, "main.go"), source);
    writeFileSync(join(directory, "faults.go"), GNARK_FAULTS);
    await run(directory, gnarkSteps[0] ?? "");
    async function prove(B: number, Product = String(BigInt(SECRET) * BigInt(B))): Promise<unknown> {
      writeFileSync(join(directory, "input.json"), JSON.stringify({ Product, A: SECRET, B }));
      const job = JSON.stringify({ input: "input.json", proof: "proof", public: "public" });
      const printed = await run(directory, `echo '${job}' | ./prover serve circuit.r1cs circuit.pk 2>&1`);
      expect(printed).not.toContain(SECRET);
      return JSON.parse(printed.trim().split("\n").at(-1) ?? "");
    }
    expect(await prove(1)).toEqual({});
    expect(await prove(1, "1")).toEqual({
      exit: 65,
      error: expect.stringMatching(/constraint #?\d+ is not/),
    });
    for (const [fault, B, exit] of [
      ["an error in the user's hint", 2, 1],
      ["a panic in the user's hint", 3, 1],
      ["a value that gnark can't parse", 4, 65],
      ["a hint that blames the input", 5, 65],
      ["a hint that blames the machine", 6, 71],
      ["a hint that reports a temporary problem", 7, 75],
      ["a panic in a hint that has an explicit ID", 8, 1],
      ["an unknown error, such as a GPU's", 9, 1],
      ["an error in gnark's own hint", 11, 65],
    ] as const) {
      expect.soft(await prove(B), fault).toMatchObject({ exit });
    }
    expect(await prove(2)).toHaveProperty("error", expect.stringContaining("the hint main.quoting failed"));
    // An outdated constraint system isn't the input's fault.
    writeFileSync(join(directory, "main.go"), source.replace("A, B ", "A, B, C "));
    await run(directory, "go build -o other . && ./other setup");
    expect(await prove(1)).toEqual({ exit: 1, error: "invalid witness size" });
  });
});

/** Tests sealed Noir tasks, with the real bb and a key from `age-keygen`. */
import { cpSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { compile_program, createFileManager } from "@noir-lang/noir_wasm";
import { expect, onTestFinished, test } from "vitest";
import { CRS_FILE } from "../../../worker-sim/prover/noir/bb.ts";
import { SECRET, startSealedFixture } from "../../cluster/sealed-fixture.ts";
import { sealingShell } from "../../cluster/sealing-shell.ts";

const { NOIR_CRS = "" } = process.env;

test.skipIf(NOIR_CRS === "")(
  "a Noir program is proved from a sealed Prover.toml, inline and as a file",
  async () => {
    const setting = await startSealedFixture();
    onTestFinished(() => setting.close());
    const recipient = await sealingShell(setting, "", "age-keygen -o pool.key && age-keygen -y pool.key");
    await setting.startPool({ TROIKA_IDENTITY_FILE: setting.at("pool.key"), CIRCUITS: "echo,square" });
    const { at, written, cluster } = setting;
    for (const name of ["square/src", "target"]) mkdirSync(at(name), { recursive: true });
    written("square/Nargo.toml", '[package]\nname = "square"\ntype = "bin"\n[dependencies]\n');
    written(
      "square/src/main.nr",
      'fn main(x: Field, y: pub Field) { assert(x * x == y, f"{x} is no root"); }',
    );
    const quiet = (): void => undefined;
    const { program } = await compile_program(createFileManager(at("square")), undefined, quiet, quiet);
    cpSync(join(NOIR_CRS, CRS_FILE), at("crs", CRS_FILE));
    await cluster.addCircuit("square", {
      noir: written("target/square.json", JSON.stringify(program)),
      crs: at("crs"),
    });
    const y = String(BigInt(SECRET) ** 2n);
    written("Prover.toml", `x = ${SECRET}\ny = "${y}"\n`);
    // The names of the public inputs come from target/square.json.
    const submit = async (args: string): Promise<unknown> =>
      JSON.parse(
        await sealingShell(
          setting,
          recipient,
          `troika submit square ${args} --seal $POOL_KEY --json || true`,
        ),
      );
    const proved = { status: "completed", public_inputs: [y] };
    expect(await submit("@Prover.toml")).toMatchObject(proved);
    expect(await submit(`'{"y":"${y}"}' --file input=Prover.toml`)).toMatchObject(proved);
    expect(await submit(`'{"x":${SECRET},"y":4}'`)).toMatchObject({
      error: expect.stringMatching(/^invalid-input: The task is sealed/),
    });
    await setting.expectNoSecret();
  },
);

/**
 * Installs examples/service by following its README, and runs the example's own tests. They restart both the
 * service and a real cluster.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { LAUNCHER } from "../../process/installation.ts";
import { examplesOf } from "../docs/examples.ts";
import { BUILD_MS, hasToolchains, inCheckout, shell } from "./programs.ts";

const read = (name: string) => readFileSync(inCheckout(`examples/service/${name}`), "utf8");

test.skipIf(!hasToolchains)(
  "the example service books each proof once, across restarts",
  { timeout: BUILD_MS },
  async () => {
    const root = mkdtempSync(join(tmpdir(), "troika-service-"));
    onTestFinished(() => rmSync(root, { recursive: true, force: true }));
    for (const part of ["clients/python", "examples/service"])
      cpSync(inCheckout(part), join(root, part), { recursive: true });
    const troika = [process.execPath, ...LAUNCHER].map((part) => `'${part}'`).join(" ");
    writeFileSync(join(root, "troika"), `#!/bin/sh\nexec ${troika} "$@"\n`, { mode: 0o755 });
    const [{ text: commands = "" } = {}] = examplesOf("", read("README.md"));
    const script = commands.replace(
      "uvicorn service:app",
      "pytest -q >report || { cat report >&2; exit 1; }",
    );
    const variables = { PATH: `${root}:${process.env.PATH}`, INIT_CWD: "" };
    expect(await shell(join(root, "examples/service"), `${script}cat report`, variables)).toContain(
      "7 passed",
    );
  },
);

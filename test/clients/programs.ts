/** Builds programs with the clients, outside the checkout. */
import { execFile, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

export const inCheckout = (path: string): string => fileURLToPath(new URL(`../../${path}`, import.meta.url));

/** Later runs find the compiled dependencies there. */
const CARGO_TARGET_DIR = process.env.CARGO_TARGET_DIR ?? join(tmpdir(), `troika-cargo-${process.getuid?.()}`);

export const TOOL_ENV = {
  ...process.env,
  CARGO_TARGET_DIR,
  CARGO_PROFILE_DEV_DEBUG: "0",
  PYTHONDONTWRITEBYTECODE: "1",
};

/** The first build compiles all dependencies. */
export const BUILD_MS = 900_000;

export const hasToolchains = ["python3 --version", "go version", "cargo --version"].every(
  (command) => spawnSync(command, { shell: true }).status === 0,
);

export async function shell(cwd: string, script: string, variables: object = {}): Promise<string> {
  const env = { ...TOOL_ENV, ...variables };
  return (await promisify(execFile)("bash", ["-euo", "pipefail", "-c", script], { cwd, env })).stdout;
}

/** Returns the command that runs the driver of each client. */
export async function buildDrivers(folder: string) {
  const module = join(folder, "go");
  mkdirSync(module);
  writeFileSync(join(module, "go.mod"), "module program\n\ngo 1.22\n");
  cpSync(inCheckout("clients/go/troika.go"), join(module, "troika/troika.go"));
  cpSync(inCheckout("test/clients/drivers/driver.go"), join(module, "driver.go"));
  // With -trimpath, Go's cache serves builds in any folder.
  await shell(module, "go build -trimpath -o driver .");
  await shell(inCheckout("clients/rust"), "cargo build --quiet --locked --example driver");
  const python = [`PYTHONPATH=${inCheckout("clients/python")}`, "python3", "-B"];
  return {
    javascript: [process.execPath, inCheckout("test/clients/drivers/driver.ts")],
    python: ["env", ...python, inCheckout("test/clients/drivers/driver.py")],
    go: [join(module, "driver")],
    rust: [join(CARGO_TARGET_DIR, "debug/examples/driver")],
  };
}

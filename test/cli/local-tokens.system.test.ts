/** Runs a local cluster whose `.dev.vars` requires tokens. */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { start } from "../../cli/local-cluster/start.ts";
import { ENTRY, projectConfiguration } from "../../cli/project/wrangler.ts";
import { createTerminal } from "../../cli/terminal/terminal.ts";
import { INSTALLATION } from "../../process/installation.ts";
import { freeClusterPort } from "../support/cluster-port.ts";
import { eventually } from "../support/eventually.ts";
import { troika } from "./in-process.ts";

const TOKEN = "of-the-operator-of-a-local-cluster";
/** Calls `start` directly, because in a clone the CLI always uses the clone's own `.dev.vars`. */
const LAUNCHER = `import { start } from "./cli/local-cluster/start.ts";
  import { createTerminal } from "./cli/terminal/terminal.ts";
  await start(JSON.parse(process.argv[1]), createTerminal(0, console.log));`;

async function projectWithTokens() {
  const root = mkdtempSync(join(tmpdir(), "troika-tokens-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const main = JSON.stringify(join(INSTALLATION, ENTRY));
  writeFileSync(join(root, "wrangler.toml"), projectConfiguration().replace(`"${ENTRY}"`, main));
  const sha256 = createHash("sha256").update(TOKEN).digest("hex");
  const tokens = JSON.stringify([{ name: "ops", role: "operator", sha256 }]);
  writeFileSync(join(root, ".dev.vars"), `TROIKA_TOKENS='${tokens}'\n`);
  const flags = { https: false, fresh: false, pool: true, demo: false, threads: 1 };
  return {
    root,
    stateRoot: join(root, "state"),
    replicas: 3 as const,
    port: await freeClusterPort(),
    ...flags,
  };
}

test.for([false, true])(
  "a cluster requires its tokens, and stop, start and restart send one (apart: %s)",
  { timeout: 300_000 },
  async (apart) => {
    const options = { ...(await projectWithTokens()), apart };
    const launcher = spawn(process.execPath, ["-e", LAUNCHER, JSON.stringify(options)], {
      cwd: INSTALLATION,
    });
    const closed = once(launcher, "close");
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      launcher.kill("SIGTERM");
      await closed;
    });
    let output = "";
    for (const stream of [launcher.stdout, launcher.stderr]) stream.on("data", (text) => (output += text));
    const program = { hasExited: () => launcher.exitCode !== null, output: () => output };
    await eventually("the cluster is ready", () => output.includes("Try next"), 240_000, program);
    expect((await fetch(`http://127.0.0.1:${options.port}/api/v1/tasks`)).status).toBe(401);
    expect(output).toMatch(/no pool .*token/);

    const run = (action: string) => troika(action, "coordinator-2", "--state", options.stateRoot);
    await expect(run("stop")).rejects.toThrow(/token/);
    vi.stubEnv("TROIKA_TOKEN", TOKEN);
    expect((await run("stop")).output).toMatch(/is stopped.* is the leader/);
    expect((await run("start")).output).toMatch(/is running again.* is the leader/);
    writeFileSync(join(options.root, "token"), TOKEN, { mode: 0o600 });
    vi.stubEnv("TROIKA_TOKEN", "");
    vi.stubEnv("TROIKA_TOKEN_FILE", join(options.root, "token"));
    expect((await run("restart")).output).toMatch(/was restarted.* is the leader/);
  },
);

test("the demo explains that it can't run with tokens", { timeout: 300_000 }, async () => {
  const options = { ...(await projectWithTokens()), demo: true };
  const terminal = createTerminal(0, () => {});
  await expect(start(options, terminal)).rejects.toThrow("Remove TROIKA_TOKENS from .dev.vars");
});

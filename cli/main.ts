/** Runs the command line. Expected errors are shown without a stack trace. */
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { Problem, UsageProblem } from "../process/problem.ts";
import { PACKAGE_USAGE, readArguments, USAGE } from "./arguments.ts";

const root = fileURLToPath(new URL("..", import.meta.url)).replace(/\/$/, "");

/** Only the package `troika` contains this file as JavaScript. Its commands have other names, and no local cluster. */
const packaged = import.meta.url.endsWith(".js");

const OF_A_CLONE: ReadonlySet<string> = new Set(["start", "fault", "logs", "deploy", "hosts", "serve"]);

function worded(text: string): string {
  if (!packaged) return text;
  return text
    .replaceAll("npm run smoke -- ", "npm run troika -- smoke ")
    .replace(/npm run troika -- (.*? {2,})/g, "npx troika $1       ")
    .replaceAll("npm run troika -- ", "npx troika ")
    .replace("start one with `npm start`", "give the address of yours in --url or TROIKA_URL");
}

const usage = worded(packaged ? PACKAGE_USAGE : USAGE);

/** The lines about one command. All of them would hide the error, which is printed above. */
function usageOf(command = ""): string {
  const entries = usage.split(/\n(?= {2}\S)/).slice(1);
  const own = entries.filter((entry) => {
    const [, names = ""] = /^ {2}(?:npm run troika --|npx troika|npm run|npm) (\S+)/.exec(entry) ?? [];
    return names.split("|").includes(command);
  });
  if (own.length > 0) return `usage:\n${own.join("\n")}`;
  return worded("`npm run troika -- help` lists all commands.");
}

function stateRoot(given: string | undefined): string {
  return given === undefined ? join(root, ".troika") : resolve(given);
}

/** @throws {Problem} if the packages are missing that `troika pool` proves with */
function requireCircuits(): void {
  try {
    for (const name of ["troika-circuits/manifest.json", "piscina", "snarkjs"]) import.meta.resolve(name);
  } catch {
    throw new Problem(
      "The package troika-circuits is missing, which `pool` proves with: make it in a clone with `npm pack ./worker-sim/circuits`, and install it.",
    );
  }
}

/** npm runs a script in the root of the clone, but files are named relative to the directory of the caller. */
function enterDirectoryOfCaller(): void {
  const { INIT_CWD } = process.env;
  if (INIT_CWD && process.cwd() === root) process.chdir(INIT_CWD);
}

async function main(argv: readonly string[]): Promise<void> {
  enterDirectoryOfCaller();
  const invocation = readArguments(argv);
  if (packaged && OF_A_CLONE.has(invocation.type)) {
    throw new Problem("This command works only in a clone of Troika's repository.");
  }
  switch (invocation.type) {
    case "help":
      console.log(usage);
      return;
    case "start": {
      const begun = Date.now();
      const [{ start }, { createTerminal }] = await Promise.all([
        import("./local-cluster/start.ts"),
        import("./local-cluster/terminal.ts"),
      ]);
      await start({ root, stateRoot: stateRoot(invocation.state), ...invocation }, createTerminal(begun));
      return;
    }
    case "pool": {
      if (packaged) requireCircuits();
      const { runPool } = await import("../worker-sim/pool/run.ts");
      await runPool(process.env);
      return;
    }
    case "status": {
      const { showStatus } = await import("./commands/status.ts");
      await showStatus(stateRoot(invocation.state), invocation);
      return;
    }
    case "fault": {
      const { setFault } = await import("./commands/fault.ts");
      await setFault(stateRoot(invocation.state), invocation);
      return;
    }
    case "circuits": {
      const { circuits } = await import("./commands/circuits.ts");
      await circuits(stateRoot(invocation.state), invocation);
      return;
    }
    case "submit":
    case "watch": {
      const { submit, watch } = await import("./commands/submit.ts");
      if (invocation.type === "submit") await submit(stateRoot(invocation.state), invocation);
      else await watch(stateRoot(invocation.state), invocation);
      return;
    }
    case "tasks":
    case "workers":
    case "cluster":
    case "events": {
      const { showList } = await import("./commands/lists.ts");
      await showList(stateRoot(invocation.state), invocation);
      return;
    }
    case "smoke": {
      const { smoke } = await import("./commands/smoke.ts");
      await smoke(invocation);
      return;
    }
    case "token": {
      const { makeToken } = await import("./commands/token.ts");
      makeToken(invocation);
      return;
    }
    case "hosts": {
      const { initHosts } = await import("./hosts/init.ts");
      initHosts({ ...invocation, directory: resolve(invocation.directory) });
      console.log(`${invocation.directory} has a directory for each host.`);
      return;
    }
    case "serve": {
      const { serve } = await import("./hosts/serve.ts");
      await serve(root, resolve(invocation.directory));
      return;
    }
    case "deploy": {
      const { deploy } = await import("./commands/deploy.ts");
      await deploy({ root, args: invocation.args });
      return;
    }
    case "logs": {
      const { showLogs } = await import("./commands/logs.ts");
      await showLogs(stateRoot(invocation.state), invocation);
      return;
    }
  }
}

try {
  await main(process.argv.slice(2));
  process.exitCode = 0;
} catch (error) {
  if (!(error instanceof Problem)) throw error;
  console.error(`troika: ${worded(error.message)}`);
  if (error instanceof UsageProblem) console.error(`\n${usageOf(process.argv[2])}`);
  process.exitCode = error.exitCode;
}

/** Runs the CLI as `sudo troika` would on a fake machine: without any variables that select a cluster. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { readCredentials } from "../../cli/tokens/credentials.ts";
import { LAUNCHER } from "../../process/installation.ts";
import type { FakeMachine } from "./fake-machine.ts";

const PATHS_MODULE = new URL("../../cli/system/paths.ts", import.meta.url).href;

/**
 * Returns the command's output. If the command tries to reach anything other than the machine's own host, it
 * fails with "Another address" before it connects.
 */
export async function asRoot({ paths, root }: FakeMachine, ...args: readonly string[]): Promise<string> {
  const preload = `
    import { PATHS } from ${JSON.stringify(PATHS_MODULE)};
    Object.assign(PATHS, ${JSON.stringify(paths)});
    const send = fetch;
    globalThis.fetch = (url, init) => {
      if (String(url).startsWith(${JSON.stringify(readCredentials(paths.admin).url)})) return send(url, init);
      console.error("Another", "address:", String(url));
      process.exit(1);
    };`;
  const node = ["--import", `data:text/javascript,${encodeURIComponent(preload)}`, ...LAUNCHER];
  // The CLI keeps its own compile cache in TMPDIR, which starts out empty on each machine.
  const { NODE_COMPILE_CACHE } = process.env;
  const options = { cwd: root, env: { HOME: root, TMPDIR: root, NODE_COMPILE_CACHE } };
  return (await promisify(execFile)(process.execPath, [...node, ...args], options)).stdout;
}

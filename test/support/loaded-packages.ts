import { execFile } from "node:child_process";
import { promisify } from "node:util";

/** Runs statements as a module in a new process, and returns the sorted names of the packages that they load. */
export async function packagesLoadedBy(statements: string): Promise<string[]> {
  const program = `
    import { registerHooks } from "node:module";

    const packages = new Set();
    registerHooks({
      load(url, context, next) {
        packages.add(/.*\\/node_modules\\/((?:@[^/]+\\/)?[^/]+)/.exec(url)?.[1]);
        return next(url, context);
      },
    });
    ${statements}
    process.stdout.write(JSON.stringify([...packages].filter(Boolean).sort()));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program]);
  return JSON.parse(stdout);
}

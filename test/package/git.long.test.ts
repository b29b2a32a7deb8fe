/**
 * Tests installing the package from a Git URL. In that case npm builds it, with all the development
 * dependencies.
 */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, afterEach, test, vi } from "vitest";
import { INSTALLATION as ROOT } from "../../process/installation.ts";
import { expectDemo } from "./demo.ts";
import { User } from "./user.ts";

vi.setConfig({ testTimeout: 900_000, hookTimeout: 400_000 });

const user = new User();
afterEach(() => user.endPrograms());
afterAll(() => user.remove());

test("the demo produces a verified proof when the package is installed from a Git URL", async () => {
  // Create a temporary repository, because the sources may not be a Git checkout.
  const gitDirectory = join(user.home, "sources.git");
  const git = (...args: readonly string[]) =>
    execFileSync("git", ["--git-dir", gitDirectory, "--work-tree", ROOT, ...args], { cwd: ROOT });
  git("init", "--quiet");
  // Disable compression, which would only waste time on the circuit files.
  git("config", "core.compression", "0");
  git("config", "pack.window", "0");
  git("add", "--all");
  git(
    "-c",
    "user.name=test",
    "-c",
    "user.email=",
    "commit",
    "--quiet",
    "--no-gpg-sign",
    "--message",
    "Sources",
  );
  git("bundle", "create", "--quiet", join(user.home, "sources.bundle"), "--all");
  const project = user.folder("from git");
  await project.run("git clone --quiet --bare ../sources.bundle ../troika.git");
  await project.run(`npm install --allow-git=root 'git+${pathToFileURL(join(user.home, "troika.git"))}'`);
  await expectDemo(project);
});

/**
 * A Vitest global setup that creates a directory in which a test run's processes share bundles and downloads.
 */
import { chmod, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestProject } from "vitest/node";

/** The environment variable that holds the directory's path. */
export const BUNDLES = "TROIKA_TEST_BUNDLES";

export default async function setup(project: TestProject): Promise<() => Promise<void>> {
  const directory = await mkdtemp(join(tmpdir(), "troika-bundles-"));
  // The package tests run npm as another user, who must be able to reach the npm cache inside this directory.
  await chmod(directory, 0o711);
  process.env[BUNDLES] = directory;
  // In watch mode, discard the cached bundles after each edit.
  project.onTestsRerun(async () => {
    for (const name of ["workers", "packed-pool"])
      await rm(join(directory, name), { recursive: true, force: true });
  });
  return () => rm(directory, { recursive: true, force: true });
}

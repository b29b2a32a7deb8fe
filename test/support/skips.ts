/**
 * A reporter that lists the skipped tests and why they were skipped. In CI, any skipped test fails the run.
 */
import { readFileSync } from "node:fs";
import type { Reporter, TestModule, Vitest } from "vitest/node";

/**
 * Extracts a file's `skipIf` and `runIf` conditions, because Vitest records no reason for tests that they
 * skip.
 */
function conditionsIn(file: string): string {
  const conditions = readFileSync(file, "utf8").match(/\b(?:skipIf|runIf)\(.*?\)(?=\(|\.each)/g);
  return conditions === null ? "no reason was given" : [...new Set(conditions)].join(", ");
}

export class Skips implements Reporter {
  #filtered = false;

  onInit({ config }: Vitest): void {
    this.#filtered = config.testNamePattern !== undefined;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    if (this.#filtered) return;
    for (const module of modules) {
      // Ignore failed files, because Vitest also marks tests as skipped when an earlier hook fails.
      if (module.state() === "failed") continue;
      for (const test of module.children.allTests()) {
        const result = test.result();
        if (result.state !== "skipped") continue;
        const why = result.note ?? conditionsIn(module.moduleId);
        console.log(`skipped: ${module.relativeModuleId} > ${test.fullName}\n  ${why}`);
        if (process.env.CI) process.exitCode = 1;
      }
    }
  }
}

/**
 * A reporter that records how long each test file took, including its imports and hooks. `.ci/run` prints the
 * slowest.
 */
import { appendFileSync } from "node:fs";
import type { Reporter, TestModule } from "vitest/node";

export class Durations implements Reporter {
  readonly #file: string;

  constructor(file: string) {
    this.#file = file;
  }

  onTestModuleEnd(module: TestModule): void {
    const { setupDuration, collectDuration, duration } = module.diagnostic();
    const seconds = Math.round((setupDuration + collectDuration + duration) / 1_000);
    appendFileSync(this.#file, `${String(seconds).padStart(5)} s  ${module.relativeModuleId}\n`);
  }
}

/** Divides one long test into steps that build on each other. */
import { vi } from "vitest";

/** Each step has as much time as an ordinary test. */
export const STEP_MS = 120_000;

/**
 * Runs `action`, and includes `name` in the error if it fails or times out. Restores any stubbed environment
 * variables afterward.
 */
export async function step(name: string, action: () => unknown): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const timeout = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`timed out after ${STEP_MS} ms`)), STEP_MS);
  });
  try {
    await Promise.race([action(), timeout]);
  } catch (error) {
    // The cause retains the original stack and diff.
    throw new Error(`The step "${name}" failed: ${error}`, { cause: error });
  } finally {
    clearTimeout(timer);
    vi.unstubAllEnvs();
  }
}

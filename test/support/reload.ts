/** Runs before each file of the project `unit-reloaded`, so that a file leaves nothing to the next one in its process. */
import { afterAll, vi } from "vitest";

const real = { setTimeout, clearTimeout, setInterval, clearInterval, Date, performance };

vi.resetModules();
afterAll(() => {
  vi.useRealTimers().restoreAllMocks().unstubAllGlobals().unstubAllEnvs();
  // Restoring a spy on a fake timer brings the fake one back.
  Object.assign(globalThis, real);
});

/**
 * The setup file for the `unit-reloaded` project. It resets modules and mocks, so that no state leaks between
 * test files in the same process.
 */
import { afterAll, vi } from "vitest";

const real = { setTimeout, clearTimeout, setInterval, clearInterval, Date, performance };

vi.resetModules();
afterAll(() => {
  vi.useRealTimers().restoreAllMocks().unstubAllGlobals().unstubAllEnvs();
  // Reinstall the real timers explicitly, because restoring a spy that wrapped a fake timer puts that fake
  // timer back.
  Object.assign(globalThis, real);
});

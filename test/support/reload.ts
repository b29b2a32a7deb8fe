/** Runs before each file of the project `unit-reloaded`, so that it sees nothing of the files before it in its process. */
import { vi } from "vitest";

vi.useRealTimers().restoreAllMocks().unstubAllGlobals().unstubAllEnvs().resetModules();

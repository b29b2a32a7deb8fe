import { tmpdir } from "node:os";
import { afterEach, expect, test, vi } from "vitest";
import { commandLine, INSTALLATION } from "../../process/installation.ts";

afterEach(() => void vi.restoreAllMocks());

test.each([
  [INSTALLATION, "npm run troika -- tasks"],
  [`${INSTALLATION}/examples`, "npm run troika -- tasks"],
  [`${INSTALLATION}-other`, "troika tasks"],
  [tmpdir(), "troika tasks"],
])("a clone suggests npm's script only where npm would find it (%#)", (directory, expected) => {
  vi.spyOn(process, "cwd").mockReturnValue(directory);
  expect(commandLine("tasks")).toBe(expected);
});

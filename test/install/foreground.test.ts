import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { commandLine } from "../../process/installation.ts";
import { troika } from "../cli/in-process.ts";

test("without systemd, pool --install prints a command with the same settings", async () => {
  const directory = fs.mkdtempSync(join(tmpdir(), "troika team's "));
  const { existsSync } = fs;
  const exists = vi
    .spyOn(fs, "existsSync")
    .mockImplementation((path) => path !== "/run/systemd/system" && existsSync(path));
  syncBuiltinESMExports();
  onTestFinished(() => {
    exists.mockRestore();
    syncBuiltinESMExports();
    fs.rmSync(directory, { recursive: true });
  });
  fs.writeFileSync(join(directory, "url"), "https://127.0.0.1:1");
  fs.writeFileSync(join(directory, "token"), "private-token");
  const message = await troika("pool", "--install", directory, "--circuits", "age-*").then(() => "", String);
  expect(message).not.toContain("private-token");
  const command = message.slice(message.lastIndexOf("\n"));
  expect(command).toContain(commandLine("pool"));
  const printed = execFileSync("sh", ["-c", command.replace(commandLine("pool"), "env")], {
    encoding: "utf8",
  });
  for (const line of [
    "CIRCUITS=age-*",
    "TROIKA_URL=https://127.0.0.1:1",
    `TROIKA_TOKEN_FILE=${directory}/token`,
  ])
    expect(printed.split("\n")).toContain(line);
});

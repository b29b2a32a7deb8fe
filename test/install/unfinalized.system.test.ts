/** Tests the installer on a cluster that was bootstrapped by an earlier release. */
import { globSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { expect, onTestFinished, test } from "vitest";
import { installHost } from "../../cli/install/host.ts";
import { AUTOMATIC_RULES } from "../../src/state-machine/rules.ts";
import { freePort } from "../support/ports.ts";
import { captureOutput, fakeMachine } from "./fake-machine.ts";

test("the installer suggests `cluster finalize` after an upgrade, but not after a fresh installation", async () => {
  const server = fakeMachine();
  onTestFinished(() => server.remove());
  const options = { publicName: ["localhost"], publicPort: await freePort(1_000) };
  expect(await captureOutput(() => installHost(server, options))).not.toContain("finalize");

  await server.stop("troika.service");
  for (const file of globSync("**/*.sqlite", { cwd: server.paths.host })) {
    using database = new DatabaseSync(join(server.paths.host, file));
    if (database.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'state'").get() === undefined) continue;
    database.exec(
      `UPDATE state SET body = json_set(body, '$.rules', ${AUTOMATIC_RULES}) WHERE key = 'founding'`,
    );
  }
  expect(await captureOutput(() => installHost(server, {}))).toContain("troika cluster finalize");
});

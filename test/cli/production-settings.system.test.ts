import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { start } from "../../cli/local-cluster/start.ts";
import { ENTRY, projectConfiguration } from "../../cli/project/wrangler.ts";
import { createTerminal } from "../../cli/terminal/terminal.ts";
import { INSTALLATION } from "../../process/installation.ts";
import { freeClusterPort } from "../support/cluster-port.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";

test("the demo ignores the production domain, regions and tokens, and reports which bucket it uses", {
  timeout: 300_000,
}, async () => {
  const root = mkdtempSync(join(tmpdir(), "troika-production-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const bucket = await startMemoryBucket();
  onTestFinished(() => bucket.close());
  const { S3_URL, ...keys } = bucket.variables;
  const configuration = projectConfiguration()
    .replace(`"${ENTRY}"`, JSON.stringify(join(INSTALLATION, ENTRY)))
    .replace(
      'LOCATION_HINTS = ""',
      `LOCATION_HINTS = "weur,eeur,enam"\nS3_URL = "${S3_URL}"\nTROIKA_TOKENS = "[]"`,
    );
  const routes = 'routes = [{ pattern = "queue.example.com", custom_domain = true }]\n';
  writeFileSync(join(root, "wrangler.toml"), routes + configuration);
  writeFileSync(
    join(root, ".dev.vars"),
    Object.entries(keys)
      .map((pair) => pair.join("="))
      .join("\n"),
  );
  const lines: string[] = [];
  const flags = { https: false, fresh: false, pool: true, demo: true, threads: 1 };
  await start(
    { root, stateRoot: join(root, "state"), replicas: 1, port: await freeClusterPort(), ...flags },
    createTerminal(0, (line) => lines.push(line)),
  );
  expect(lines.join("\n")).toContain(`the bucket ${S3_URL}`);
  expect(lines.join("\n")).toMatch(/tokens .*wrangler\.toml.*\.dev\.vars/);
  expect(lines.join("\n")).toMatch(/proved +in \d+ ms.*committed/s);
});

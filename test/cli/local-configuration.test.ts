/**
 * Checks that the production settings in wrangler.toml are left out of the local cluster's configuration.
 * production-settings.system.test.ts tests this with a running cluster.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "smol-toml";
import { expect, onTestFinished, test } from "vitest";
import { hostVariables } from "../../cli/local-cluster/separate-processes.ts";
import { localConfiguration } from "../../cli/project/local-configuration.ts";

const BASE = `build = { command = "node src/dashboard/build.ts" }
durable_objects.bindings = [{ name = "REPLICA", class_name = "Replica" }]`;
const BUCKET = "http://127.0.0.1:1/production";
const KEYS = 'S3_ACCESS_KEY_ID=id\r\nexport S3_SECRET_ACCESS_KEY = "key"\r\n';

async function localCopy(settings: string, files: Record<string, string | Buffer> = {}) {
  const root = mkdtempSync(join(tmpdir(), "troika-local-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [name, content] of Object.entries({ "wrangler.toml": `${BASE}\n${settings}\n`, ...files }))
    writeFileSync(join(root, name), content);
  const { path, ...reported } = await localConfiguration(root, root);
  return { text: readFileSync(path, "utf8"), ...reported };
}

test.for([
  'routes = [{ pattern = "production.example", custom_domain = true }]',
  'route = "production.example/*"',
  '[[env.live.routes]]\npattern = "production.example"',
  '[dev]\nhost = "production.example"',
  `[vars]\nS3_URL = "${BUCKET}"\nS3_ACCESS_KEY_ID = "id"`,
  ...["TROIKA_TOKENS", "TROIKA_TOKENS_2", "PEERS", "PEER_SECRET", "LOCATION_HINTS"].map(
    (name) => `vars.${name} = "production"`,
  ),
])("the local configuration omits %j", async (settings) => {
  expect(await localCopy(settings)).toEqual({
    text: expect.not.stringContaining("production"),
    bucketUrl: undefined,
    ignoresTokens: settings.includes("TROIKA_TOKENS"),
    requiresTokens: false,
    variables: expect.toSatisfy((variables) => !JSON.stringify(variables).includes("production")),
  });
});

test("the local configuration keeps all other settings and buckets", async () => {
  const { text } = await localCopy('vars.LEASE_MS = 900\nr2_buckets = [{ binding = "OTHER" }]');
  expect(parse(text)).toMatchObject({
    vars: { LEASE_MS: 900 },
    r2_buckets: [{ binding: "OTHER" }, { binding: "FILES" }],
  });
});

test.for(["utf8", "utf16le"] as const)(
  "the local configuration keeps an S3 bucket whose credentials are in .dev.vars (%s)",
  async (encoding) => {
    const copy = await localCopy(`vars.S3_URL = "${BUCKET}"`, {
      ".dev.vars": Buffer.from(`\uFEFF${KEYS}`, encoding),
    });
    expect(copy).toMatchObject({
      text: expect.stringContaining(BUCKET),
      bucketUrl: BUCKET,
      ignoresTokens: false,
    });
  },
);

test("reports the bucket of the selected environment", async () => {
  const files = { ".env": "CLOUDFLARE_ENV=live", ".dev.vars.live": KEYS };
  expect((await localCopy(`env.live.vars.S3_URL = "${BUCKET}"`, files)).bucketUrl).toBe(BUCKET);
});

test.for([
  [true, 'env.live.vars.TROIKA_TOKENS = "[]"', { ".env": "CLOUDFLARE_ENV=live" }],
  [true, 'vars.TROIKA_TOKENS = [{ name = "ann" }]', { ".dev.vars": KEYS }],
  [false, 'env.live.vars.TROIKA_TOKENS = "[]"', {}],
  [false, 'vars.TROIKA_TOKENS = ""', {}],
  [false, 'vars.TROIKA_TOKENS = "[]"', { ".dev.vars": "TROIKA_TOKENS=[]" }],
] as const)("reports ignored tokens (%s) for %s with the files %j", async ([expected, settings, files]) => {
  expect((await localCopy(settings, files)).ignoresTokens).toBe(expected);
});

test("--apart uses the settings of both files, except for the bucket and the replicas' placement", async () => {
  const settings = `[vars]\nLEASE_MS = 900\nMAX_ATTEMPTS = 2\nJURISDICTION = "eu"\nS3_URL = "${BUCKET}"`;
  const { variables } = await localCopy(settings, {
    ".dev.vars": `${KEYS}MAX_ATTEMPTS=5\nTROIKA_TOKENS_2=[]\nPEER_SECRET=secret\nREPLICA=unrelated`,
  });
  expect(hostVariables(variables)).toEqual({ LEASE_MS: "900", MAX_ATTEMPTS: "5", TROIKA_TOKENS_2: "[]" });
});

test.for([
  [`TROIKA_TOKENS: '[{"name":"ann"}]'`, '[{"name":"ann"}]'],
  ['TROIKA_TOKENS="[{"name":"ann"}]"', '[{"name":"ann"}]'],
  ["\uFEFFTROIKA_TOKENS=[] # none", "[]"],
])("--apart reads %j in .dev.vars as wrangler does", async ([line = "", value]) => {
  const { variables, requiresTokens } = await localCopy("", { ".dev.vars": `${line}\n` });
  expect([hostVariables(variables), requiresTokens]).toEqual([{ TROIKA_TOKENS: value }, true]);
});

test("a .dev.vars in UTF-16 without a byte order mark is rejected, instead of losing its tokens", async () => {
  const files = { ".dev.vars": Buffer.from("TROIKA_TOKENS=[]", "utf16le") };
  await expect(localCopy("", files)).rejects.toThrow(/\.dev\.vars.*UTF-8/);
});

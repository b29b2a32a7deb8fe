/** Tests a plain `troika deploy` for a cluster that has no tokens yet. */
import { exec, execFileSync } from "node:child_process";
import { existsSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test, vi } from "vitest";
import { execWrangler, wranglerProgram } from "../../cli/project/wrangler.ts";
import { createClient } from "../../src/client/index.ts";
import { TOKENS } from "../support/cloudflare-api.ts";
import { addressOf, type CloudflareProject, openProject } from "../support/cloudflare-project.ts";
import { troika } from "./in-process.ts";

const LONG = { timeout: 240_000 };

const bucketOf = ({ account }: CloudflareProject, script: string) =>
  account.scripts.get(script)?.find(({ name }) => name === "FILES")?.bucket_name;

async function expectOperator({ read }: CloudflareProject, script = "troika"): Promise<void> {
  const [url, token] = [read(`${script}-admin/url`), read(`${script}-admin/token`)];
  expect(url).toBe(addressOf(script));
  expect(await createClient({ url, token }).session()).toMatchObject({ token: "admin", role: "operator" });
}

test("retrying after a failure at each step creates only one token and one bucket", LONG, async () => {
  const project = await openProject("tiny");
  const { root, account, calls, deploy, read } = project;
  const failing = (method: string, path: RegExp) => {
    account.refusal = (used, url) => (used === method && path.test(url) ? 10_000 : undefined);
  };
  const configuration = `\uFEFF${read("wrangler.toml").replace('JURISDICTION = ""', 'JURISDICTION = "eu"')}`
    .trimEnd()
    .replaceAll("\n", "\r\n");
  writeFileSync(join(root, "wrangler.toml"), configuration);
  // The deployment must not contact this unrelated cluster or send it a token.
  vi.stubEnv("TROIKA_URL", addressOf("production"));

  failing("POST", /r2/);
  await expect(deploy()).rejects.toThrow("could not create the bucket");
  const token = read("troika-admin/token");
  failing("PUT", /scripts/);
  await expect(deploy()).rejects.toThrow("wrangler failed");
  // Simulate an interruption between creating the bucket and updating wrangler.toml.
  writeFileSync(join(root, "wrangler.toml"), configuration);
  // After the upload, wrangler reads the Worker's address, and changes it only if it has to.
  account.refusal = (_, url) =>
    account.scripts.size > 0 && /subdomain|workers\/workers\//.test(url) ? 10_000 : undefined;
  await expect(deploy()).rejects.toThrow("wrangler failed");
  expect([account.scripts.size, existsSync(join(root, "troika-admin/url"))]).toEqual([1, false]);
  account.refusal = () => undefined;
  const { output } = await deploy();

  expect(read("troika-admin/token")).toBe(token);
  await expectOperator(project);
  expect([...account.buckets]).toEqual([bucketOf(project, "troika")]);
  expect(account.scripts.get("troika")).toContainEqual(
    expect.objectContaining({ name: "FILES", jurisdiction: "eu" }),
  );
  expect(read("wrangler.toml").startsWith(configuration)).toBe(true);
  expect([output, ...calls.map(({ body }) => body)].filter((text) => text.includes(token))).toEqual([]);
  for (const name of ["", "token"]) expect(statSync(join(root, "troika-admin", name)).mode & 0o077).toBe(0);
  const staged = execFileSync("sh", ["-c", "git init -q && git add -A && git ls-files"], { cwd: root });
  expect(String(staged)).not.toContain("troika-admin");
});

test("later deployments can't share or drop the cluster's bucket, or replace its tokens", LONG, async () => {
  const project = await openProject("tiny");
  const { root, account, deploy, read } = project;
  const plain = read("wrangler.toml");
  await deploy();
  const { TROIKA_TOKENS } = account.variables("troika");

  await expect(deploy("--name", "rehearsal")).rejects.toThrow("would delete each other's files");
  const [, section] = (await deploy("--env", "staging").then(() => "", String)).split("values:\n");
  writeFileSync(join(root, "wrangler.toml"), read("wrangler.toml") + section);
  await deploy("--env", "staging");
  await expectOperator(project, "troika-staging");
  expect([...account.buckets]).toEqual([bucketOf(project, "troika"), bucketOf(project, "troika-staging")]);

  vi.stubEnv("TROIKA_URL", addressOf("troika-staging"));
  vi.stubEnv("TROIKA_TOKEN", read("troika-staging-admin/token"));
  await expect(deploy()).rejects.toThrow("is the address of the Worker troika-staging");
  vi.stubEnv("TROIKA_URL", addressOf("troika"));
  vi.stubEnv("TROIKA_TOKEN", read("troika-admin/token"));
  expect((await deploy()).output).toContain("3 of 3 replicas were checked");
  writeFileSync(join(root, "wrangler.toml"), plain);
  await expect(deploy()).rejects.toThrow("would lose its files");
  expect(account.variables("troika").TROIKA_TOKENS).toBe(TROIKA_TOKENS);

  // Simulate using the wrong account. The admin directory must survive, because it holds the only copy of a
  // running cluster's token.
  account.scripts.clear();
  await expect(deploy()).rejects.toThrow("Check that wrangler uses the right account");
  await expectOperator(project);
});

test(
  "setup can be rerun after enabling R2, and an unfinished setup never replaces a colleague's cluster",
  LONG,
  async () => {
    const project = await openProject("tiny");
    const { root, account, deploy, read } = project;
    const plain = read("wrangler.toml");
    account.refusal = (_, url) => (url.includes("/r2/") ? 10_042 : undefined);
    for (const name of ["shared", "troika"]) {
      const message = await deploy("--name", name).then(() => "deployed", String);
      expect(message).toContain("has no R2 subscription");
      expect(message).not.toContain("\u001b");
    }
    expect([account.scripts.size, read("wrangler.toml")]).toEqual([0, plain]);
    account.refusal = () => undefined;
    account.scripts.set("shared", [{ type: "durable_object_namespace", name: "REPLICA" }, TOKENS]);
    await expect(deploy("--name", "shared")).rejects.toThrow("set TROIKA_URL");
    const { errors } = await deploy("--name", "shared", "--skip-version-check");
    expect(errors).toMatch(/has no file store.*wrangler r2 bucket create/s);

    const before = readdirSync(root);
    expect((await deploy("--name", "by-hand", "--skip-version-check")).errors).toContain("has no tokens");
    expect([readdirSync(root), account.variables("by-hand").TROIKA_TOKENS]).toEqual([before, undefined]);

    await deploy();
    await expectOperator(project);
    expect([bucketOf(project, "troika")]).toEqual([...account.buckets]);
  },
);

test(
  "--rolling gives all scripts the same token and bucket, and the printed commands update each script",
  LONG,
  async () => {
    const project = await openProject("tiny");
    const { root, account, calls, deploy } = project;
    const scripts = ["troika", "troika-2", "troika-3"];
    await deploy("--rolling");
    await expectOperator(project);
    const has = (script: string) => [account.variables(script).TROIKA_TOKENS, bucketOf(project, script)];
    expect(scripts.map(has)).toEqual(
      scripts.map(() => [expect.stringContaining("admin"), ...account.buckets]),
    );

    const file = join(root, "tokens.json");
    const created = await troika("token", "ops", "operator", "--file", file);
    expect(created.errors).toContain("this file replaces them all");
    expect((await troika("token", "leaked", "prover", "--file", file)).errors).not.toContain("warning");
    const { errors } = await troika("token", "leaked", "--revoke", "--file", file);
    const start = calls.length;
    for (const [, words] of errors.matchAll(/npx wrangler (.*)/g))
      await promisify(exec)(`"${process.execPath}" "${wranglerProgram()}" ${words}`, { cwd: root });
    const uploads = calls.slice(start).filter(({ body }) => body.includes("TROIKA_TOKENS"));
    expect(uploads.map(({ script }) => script)).toEqual(scripts);
  },
);

test("completes the setup after a plain wrangler deploy", LONG, async () => {
  const project = await openProject("tiny");
  await execWrangler(project.root, ["deploy", "--config", "wrangler.toml"]);
  await project.deploy();
  await expectOperator(project);
  expect([bucketOf(project, "troika")]).toEqual([...project.account.buckets]);
});

/**
 * Checks that the dashboard's data and actions depend on the token's role, and that the token is sent only in
 * the Authorization header.
 */
import { createHash, hash } from "node:crypto";
import type { Request } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { browserMissing, type Visit, visit } from "../browser/browser.ts";
import { enabledActions } from "../browser/enabled-actions.ts";
import { openStage, type Stage } from "../browser/stage.ts";
import { eventually } from "../cluster/harness.ts";
import { tokenEntryOf } from "../support/tokens.ts";

const TOKENS = { viewer: "token-of-eve", submitter: "token-of-ada", operator: "token-of-cid" } as const;
type Role = keyof typeof TOKENS;
const TROIKA_TOKENS = JSON.stringify([
  tokenEntryOf("limited", "viewer", ["range"]),
  ...Object.entries(TOKENS).map(([role, token]) => ({
    name: `${role}-1`,
    role,
    sha256: createHash("sha256").update(token).digest("hex"),
  })),
]);

describe.skipIf(browserMissing() !== undefined)("the dashboard of a cluster with tokens", () => {
  let stage: Stage;
  let seen: Visit;

  beforeAll(async () => {
    // The dashboard opens no event stream while the cluster is idle.
    stage = await openStage({ variables: { TROIKA_TOKENS, SLEEP_AFTER_MS: "0" } });
    await stage.cluster.post(
      "/api/v1/workers",
      { worker_id: "prover-1", boot_id: "boot-1", max_concurrent_tasks: 1, circuits: [] },
      { authorization: `Bearer ${TOKENS.operator}` },
    );
    await stage.cluster.post(
      "/api/v1/tasks/merkle",
      { leaves: ["0x01", "0x02"] },
      { authorization: `Bearer ${TOKENS.submitter}` },
    );
  });
  afterAll(() => stage?.close());
  afterEach(async () => {
    await seen.page.context().close();
    expect(seen.faults).toEqual([]);
  });

  async function enter(token: string): Promise<void> {
    await seen.page.getByLabel("Token", { exact: true }).fill(token);
    await seen.page.getByRole("button", { name: "Continue" }).click();
  }

  async function open(role: Role, address: string): Promise<Visit> {
    seen = await visit(stage.browser, stage.cluster.url);
    await seen.page.goto(`/dashboard${address}`);
    await enter(TOKENS[role]);
    await seen.page.getByLabel("Token", { exact: true }).waitFor({ state: "detached" });
    return seen;
  }

  test("shows only a token prompt at first, and an error for a wrong token", async () => {
    seen = await visit(stage.browser, stage.cluster.url);
    const { page } = seen;
    await page.goto("/dashboard#/tasks");
    await page.getByRole("heading", { name: "This cluster needs a token" }).waitFor();
    expect(await page.getByRole("table").count()).toBe(0);
    await enter("wrong");
    await page.getByText("The token was not accepted").waitFor();
  });

  test("the form survives a malformed token, and a token that can't be checked", async () => {
    seen = await visit(stage.browser, stage.cluster.url);
    const { page } = seen;
    await page.goto("/dashboard");
    await enter("abc…");
    await page.getByText("This isn't a token").waitFor();
    expect(await page.title()).toBe("Sign in · Troika");
    await page.route("**/session", (route) => route.abort(), { times: 1 });
    await enter("mistyped");
    await page.getByText("The token couldn't be checked").waitFor();
    await enter(TOKENS.viewer);
    await page.getByText("Signed in as viewer-1 (viewer)").waitFor();
  });

  test("on a phone, a notice covers neither the header nor the toolbar of a selection", async () => {
    const { page } = await open("operator", "#/tasks");
    await page.setViewportSize({ width: 375, height: 700 });
    await page.locator("tbody input").first().check();
    await page.getByRole("searchbox").fill("status:done");
    await page.keyboard.press("Enter");
    const [header, notice, toolbar] = await Promise.all(
      ["header.bar", ".notices p", ".selection"].map((selector) => page.locator(selector).boundingBox()),
    );
    if (!header || !notice || !toolbar) throw new Error("an element is invisible");
    expect(notice.y).toBeGreaterThanOrEqual(header.y + header.height);
    expect(toolbar.y).toBeGreaterThanOrEqual(notice.y + notice.height);
  });

  test("a remembered token regains its role after a failed request, and signing out forgets it", async () => {
    seen = await visit(stage.browser, stage.cluster.url);
    const { page } = seen;
    await page.goto("/dashboard#/cluster");
    await page.getByLabel("Remember it on this machine").check();
    await enter(TOKENS.viewer);
    await page.getByText("use a token with the role").first().waitFor();
    await page.route("**/session", (route) => route.abort(), { times: 1 });
    await page.reload();
    await page.getByText("use a token with the role").first().waitFor();
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByRole("heading", { name: "This cluster needs a token" }).waitFor();
    expect(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))).not.toContain(
      TOKENS.viewer,
    );
  });

  test("a viewer has read-only access and is offered no actions", async () => {
    const { page } = await open("viewer", "#/tasks");
    await page.locator("tbody a").first().click();
    await page.getByText("use a token with the role").first().waitFor();
    const task = page.url().split("#/")[1] ?? "";
    expect(await enabledActions(page, task)).toEqual([]);
    const { status } = await stage.cluster.post(
      "/api/v1/tasks/merkle",
      { leaves: ["0x01"] },
      { authorization: `Bearer ${TOKENS.viewer}` },
    );
    expect(status).toBe(403);
  });

  test("an operator sees the owner of a task", async () => {
    const { page } = await open("operator", "#/tasks");
    await page.locator("tbody a").first().click();
    await page.locator(".task-header").getByText("owner submitter-1").waitFor();
  });

  test("only an operator sees the names and roles of the tokens", async () => {
    const stored = { sha256: "1".repeat(64), role: "prover", circuits: ["range-*"] } as const;
    await createClient({ url: stage.cluster.url, token: TOKENS.operator }).tokens.put("gpu-1", stored);
    const { page } = await open("operator", "#/cluster");
    await page.getByRole("row", { name: "gpu-1 prover limited to range-* the cluster" }).waitFor();
    await page.getByRole("row", { name: "viewer-1 viewer TROIKA_TOKENS" }).waitFor();
    await page.context().close();
    const viewer = await open("viewer", "#/cluster");
    await viewer.page.getByText("use a token with the role").first().waitFor();
    expect(await viewer.page.getByRole("heading", { name: "Tokens" }).count()).toBe(0);
  });

  test("a circuit-limited token can see the overview, but only its own circuits", async () => {
    seen = await visit(stage.browser, stage.cluster.url);
    const { page } = seen;
    await page.goto("/dashboard");
    await enter("limited");
    await page.getByText("coordinator-2").first().waitFor();
    expect(await page.getByRole("heading", { name: "Throughput" }).count()).toBe(0);
    await page.getByRole("link", { name: "Workers", exact: true }).click();
    await page.getByText("This token can't see the workers").waitFor();
    await page.getByRole("link", { name: "Circuits", exact: true }).first().click();
    await page.getByRole("link", { name: "range", exact: true }).first().waitFor();
    expect(await page.getByRole("link", { name: "merkle", exact: true }).count()).toBe(0);
  });

  test("a submitter can submit and cancel a task, but not stop a replica", async () => {
    const { page } = await open("submitter", "#/submit/merkle");
    await page.getByRole("button", { name: "Fill in an example" }).click();
    await page.getByRole("button", { name: "Prove", exact: true }).click();
    await page.waitForURL(/#\/tasks\/./);
    await page.getByRole("button", { name: "Cancel" }).click();
    await page.getByRole("button", { name: "Cancel the task" }).click();
    await page.locator(".task-header .status", { hasText: "Cancelled" }).waitFor();
    await page.getByRole("link", { name: "Cluster", exact: true }).click();
    await page.getByRole("row", { name: "coordinator-2" }).first().waitFor();
    expect(await page.getByRole("button", { name: "Stop the leader" }).count()).toBe(0);
  });

  async function openWithStored(name: string, address: string) {
    const admin = createClient({ url: stage.cluster.url, token: TOKENS.operator });
    const secret = name.repeat(16);
    await admin.tokens.put(name, { sha256: hash("sha256", secret), role: "operator" });
    seen = await visit(stage.browser, stage.cluster.url);
    await seen.page.goto(`/dashboard${address}`);
    await enter(secret);
    return { admin, page: seen.page };
  }

  test("a revoked token closes the open dialog, and isn't taken for a typo", async () => {
    const { admin, page } = await openWithStored("gone", "#/tasks?status=pending");
    await page.locator("tbody input").first().check();
    await page.getByRole("button", { name: "Cancel", exact: true }).click();
    await page.getByRole("dialog").waitFor();
    await admin.tokens.revoke("gone");
    await page.getByRole("heading", { name: "This cluster needs a token" }).waitFor();
    expect.soft(await page.getByRole("dialog").count()).toBe(0);
    expect(await page.locator(".sign-in").textContent()).toContain("It may have been revoked");
  });

  test("a stored token can't slow down a replica that the quorum needs", async () => {
    const { admin, page } = await openWithStored("slow", "#/cluster");
    const [stopped = "", needed = ""] = (await admin.overview()).replicas.flatMap((one) =>
      "role" in one && one.role === "follower" ? one.node_id : [],
    );
    await admin.fault(stopped, "stop");
    onTestFinished(async () => void (await admin.fault(stopped, "start")));
    await page.getByRole("button", { name: `Actions for ${needed}` }).click();
    await page.getByRole("button", { name: "Cut off", disabled: true }).waitFor();
    expect(await page.getByRole("button", { name: "Slow down" }).isDisabled()).toBe(true);
  });

  test("sends the token in every API request's header, and keeps it out of URLs, localStorage and logs", async () => {
    const token = TOKENS.operator;
    seen = await visit(stage.browser, stage.cluster.url);
    const { page } = seen;
    await page.goto("/dashboard#/log");
    await page.getByLabel("Token", { exact: true }).waitFor();
    const sent: Request[] = [];
    page.on("request", (request) => void sent.push(request));
    await enter(token);
    await eventually("the page follows the events", async () =>
      sent.some((request) => request.headers().accept === "text/event-stream"),
    );
    for (const view of ["Tasks", "Workers", "Cluster", "Overview"]) {
      await page.getByRole("link", { name: view, exact: true }).first().click();
      await page.getByRole("heading").first().waitFor();
    }
    const urls = sent.map((request) => request.url());
    expect(urls.filter((url) => url.includes(token))).toEqual([]);
    const without = urls.filter((_, nth) => sent[nth]?.headers().authorization !== `Bearer ${token}`);
    // The dashboard's own scripts are public, so they are fetched without the token.
    expect(without.filter((url) => !url.includes("/dashboard"))).toEqual([]);
    expect(await page.evaluate(() => JSON.stringify(localStorage))).not.toContain(token);
    expect(page.url()).not.toContain(token);
    expect(stage.cluster.logs.join("\n")).not.toContain(token);
  });
});

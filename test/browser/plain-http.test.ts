import { expect, onTestFinished, test } from "vitest";
import { browserMissing, visit } from "./browser.ts";
import { openStage } from "./stage.ts";

test.skipIf(browserMissing() !== undefined)(
  "over plain HTTP from another machine, the dashboard says why it can't be used, and sends nothing",
  async () => {
    const stage = await openStage({ variables: { REPLICAS: "1" } });
    onTestFinished(() => stage.close());
    const origin = "http://troika.invalid";
    const { page, faults, requests } = await visit(stage.browser, origin);
    // Act as a proxy in front of the cluster, so that the browser never looks up the name.
    await page.route("**", async (route) => {
      const url = route.request().url().replace(origin, stage.cluster.url);
      await route.fulfill({ response: await route.fetch({ url, headers: {} }) });
    });
    await page.goto("/dashboard");
    expect(await page.getByRole("alert").textContent()).toMatch(/plain HTTP.*Use an https:\/\/ address/);
    expect(requests.filter((request) => !request.startsWith("GET /dashboard"))).toEqual([]);
    expect(faults).toEqual([]);
  },
);

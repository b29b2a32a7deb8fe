/** Runs the manual's cron against a real cluster. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { examplesOf } from "./examples.ts";

test("the manual's cron reports only urgent findings, and a cluster that it can't check", async () => {
  const cluster = await startCluster({ variables: { REPLICAS: "1" } });
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  const [code = ""] = examplesOf("deploy").flatMap(({ text }) => (text.includes("scheduled(") ? text : []));
  const file = join(cluster.directory, "monitor.mjs");
  const library = new URL("../../src/client/index.ts", import.meta.url).href;
  writeFileSync(file, code.replace('"troika/client"', JSON.stringify(library)));
  const { default: monitor } = await import(pathToFileURL(file).href);
  const alerts: string[] = [];
  const webhook = createServer(async (request, response) => {
    alerts.push(((await json(request)) as { text: string }).text);
    response.end();
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void webhook.close());
  await once(webhook, "listening");
  const ALERT_URL = `http://127.0.0.1:${(webhook.address() as AddressInfo).port}`;
  const hosts = new Set<string>();
  const forward: typeof fetch = (...given) => {
    const request = new Request(...given);
    hosts.add(new URL(request.url).host);
    return fetch(new URL(new URL(request.url).pathname, cluster.url), request);
  };

  // Under `wrangler dev`, the cluster has no tokens, so it accepts only requests for localhost.
  await monitor.scheduled(
    {},
    { TROIKA: { fetch: forward }, ALERT_URL, TROIKA_LOCAL_URL: "http://localhost" },
  );
  expect([alerts, [...hosts]]).toEqual([[], ["localhost"]]);
  await createClient({ url: cluster.url }).fault("coordinator-1", "stop");
  await monitor.scheduled({}, { TROIKA: { fetch: forward }, ALERT_URL });
  await monitor.scheduled({}, { TROIKA: { fetch: async () => Response.json({}) }, ALERT_URL });
  expect(alerts).toEqual([
    expect.stringContaining("coordinator-1 is stopped"),
    expect.stringContaining("Troika can't be checked"),
  ]);
});

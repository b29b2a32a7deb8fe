import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { scrapeFiles } from "../../cli/cluster/scrape-configuration.ts";
import type { ClusterView } from "../../src/api/members.ts";
import { captureOutput } from "../install/fake-machine.ts";

async function addressOf(host: string): Promise<string> {
  const server = createServer((_, response) => response.end(JSON.stringify({ host })));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("the Prometheus configuration maps each replica to its own host, regardless of the order of the addresses", async () => {
  const addresses = await Promise.all(["coordinator-3", "coordinator-1", "coordinator-1"].map(addressOf));
  const members = [1, 2, 3].map((nth) => ({
    node_id: `coordinator-${nth}`,
    address: `https://10.0.0.${nth}:9443`,
  }));
  const credentials = {
    url: addresses.map((one) => `http://${one}`).join(),
    token: "",
    authority: undefined,
  };
  const warnings = await captureOutput(async () => {
    const files = await scrapeFiles(credentials, members as unknown as ClusterView["members"]);
    expect(files["prometheus.yml"]?.match(/127\.0\.0\.1:\d+/g)).toEqual([1, 2, 0].map((at) => addresses[at]));
  });
  expect(new Set(warnings.match(/coordinator-\d/g))).toEqual(new Set(["coordinator-2"]));
});

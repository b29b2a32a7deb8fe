/**
 * Tests `troika backup` with several cluster addresses. A late response from one address must not disturb an
 * export that is streaming from another.
 */
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { troika } from "../cli/in-process.ts";
import { ready, startCluster } from "../cluster/harness.ts";

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a backup succeeds when the first address hangs and the third responds late", async () => {
  const cluster = await startCluster();
  const directory = mkdtempSync(join(tmpdir(), "troika-backup-"));
  onTestFinished(async () => {
    await cluster.stop();
    rmSync(directory, { recursive: true });
  });
  await ready(cluster);
  const founding = () => JSON.parse(readFileSync(join(directory, "founding.json"), "utf8"));
  await troika("backup", directory, "--url", cluster.url);
  const before = founding();

  // The third address answers the client's probe after the export's headers have arrived, and before its body
  // does.
  const [exportBegun, probeAnswered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const silent = await serve(() => {});
  const working = await serve(async ({ url = "" }, response) => {
    const reply = await realFetch(cluster.url + url, { headers: { "accept-encoding": "identity" } });
    response.writeHead(reply.status, Object.fromEntries(reply.headers)).flushHeaders();
    if (url.includes("/export")) await probeAnswered.promise;
    response.end(await reply.text());
  });
  const late = await serve((_, response) => void exportBegun.promise.then(() => response.end("{}")));
  const realFetch = fetch;
  const spy = vi.spyOn(globalThis, "fetch").mockImplementation((url, init) => {
    const response = realFetch(url, init);
    if (String(url).startsWith(late))
      response.then(() => probeAnswered.resolve(), probeAnswered.resolve as () => void);
    else if (String(url).includes("/export"))
      response.then(
        () => exportBegun.resolve(),
        () => {},
      );
    return response;
  });
  onTestFinished(() => spy.mockRestore());

  await troika("backup", directory, "--url", [silent, working, late].join());
  expect(founding().founding_id).toBe(before.founding_id);
  expect(founding().export_id).not.toBe(before.export_id);
});

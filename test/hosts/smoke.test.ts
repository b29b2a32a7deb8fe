/** Tests `troika smoke` on three hosts, one of which uses a different file store. */
import { expect, onTestFinished, test } from "vitest";
import { troika } from "../cli/in-process.ts";
import { startHosts } from "../support/hosts.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";

test("`troika smoke` identifies a host that uses a different bucket or can't reach its bucket", async () => {
  const [shared, own] = await Promise.all([startMemoryBucket(), startMemoryBucket()]);
  const cluster = await startHosts({
    variables: { ...shared.variables, FILE_PART_KIB: "1" },
    differences: { "coordinator-2": own.variables },
  });
  onTestFinished(() => cluster.close().finally(shared.close).finally(own.close));
  const [a, b, c] = Array.from(cluster.hosts.values(), ({ url }) => url);
  const smoke = (urls: string, ...more: string[]) => troika("smoke", urls, "--no-proof", ...more);
  for (const urls of [`${a},${c}`, `${a},${b},${c}`])
    await expect(smoke(urls)).rejects.toThrow("coordinator-2 uses a different bucket");
  own.close();
  // Poll, because a host caches the result of its bucket check for a few seconds.
  await expect
    .poll(() => smoke(`${a},${b},${c}`, "--timeout", "3").catch(String), { timeout: 60_000 })
    .toContain("coordinator-2 cannot use its bucket");
});

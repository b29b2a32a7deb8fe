/** Where a pool keeps its files. */
import { expect, test, vi } from "vitest";
import { openStorage } from "../../worker-sim/pool/storage.ts";

// Only root can become a user without an entry in /etc/passwd.
vi.mock(import("node:os"), async (original) => ({
  ...(await original()),
  homedir() {
    throw new Error("uv_os_homedir returned ENOENT");
  },
}));

test("a user without a home directory can start a pool", async () => {
  const { cache } = await openStorage({ urls: [] }, {}, () => {});
  await cache.close();
  expect(cache.scratch).toMatch(/^\/\.cache\/troika\//);
});

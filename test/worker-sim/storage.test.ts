/** Tests how a pool chooses the directory for its files. */
import { expect, test, vi } from "vitest";
import { openStorage } from "../../worker-sim/pool/storage.ts";

// Mock a user with no entry in /etc/passwd, because actually switching to such a user would require root.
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

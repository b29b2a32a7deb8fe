/** Releases before 0.15.0 registered SP1 keys that no proof can match. Such a circuit must not block a restore. */
import { writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { exportOf, newCluster, newDirectory } from "./support.ts";

const VALID = `0x00${"2c3d4e1b".repeat(8).slice(2)}`;
const HASH_BYTES = `0x${"1b2c3d4e".repeat(8)}`;

test("a circuit with a key from hash_bytes() can't be registered, but a stored one still imports and loads", async () => {
  const [old, restored] = [await newCluster(), await newCluster()];
  const register = (key: string) => old.client.circuits.put("block", { system: "sp1", program_vkey: key });
  await expect(register(HASH_BYTES)).rejects.toMatchObject({ code: "key-refused" });
  await register(VALID);
  const path = `${newDirectory()}.jsonl`;
  writeFileSync(path, `${(await exportOf(old.client)).join("\n").replace(VALID, HASH_BYTES)}\n`);

  await restored.cli("import", path);
  expect(await restored.client.circuits.get("block")).toMatchObject({ program_vkey: HASH_BYTES });
  expect(await restored.client.tasks.submit("block", { input: { n: 1 } })).toMatchObject({
    status: "pending",
  });
});

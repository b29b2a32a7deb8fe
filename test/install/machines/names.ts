/**
 * Checks that a client and a pool on a separate network can keep the same `TROIKA_URL` while the cluster
 * grows, replaces a host and is restored. Only the DNS records change.
 */
import { on, type Story } from "./story.ts";
import { add, storeAndWorkplace } from "./three-hosts.ts";

export const names: Story = async (fresh) => {
  const [store, workplace] = await storeAndWorkplace(fresh);
  const first = await fresh();
  await on(first, "named_server");
  await on(workplace, "leave_private_network");
  // A pool's ID determines which name it connects to, and its open connections don't follow a DNS change.
  // This ID selects the first name, which doesn't move yet, so the pool can see the other two move.
  await on(workplace, "pool_and_client", "current", "--worker-id", "prover");
  await on(workplace, "check_unchanged");

  const [second, third] = [await fresh(), await fresh()];
  for (const machine of [second, third]) await on(machine, "add_public_address");
  await add(first, 2, second, "is a learner");
  await add(first, 3, third, "is one of 3 voters");
  await on(third, "hand_out", "later", "submitter");
  await on(workplace, "pool_is_warned");
  await on(second, "point_names", "2");
  await on(third, "point_names", "3");
  await on(workplace, "pool_logs", "hosts=3");

  await first.crash();
  await on(workplace, "check_unchanged");
  const heir = await fresh();
  await on(heir, "add_public_address");
  await add(third, 1, heir, "is one of 3 voters");
  await on(heir, "point_names", "1");
  await on(workplace, "check_unchanged");

  const all = [heir, second, third];
  await on(second, "backup_records", ...all.map(({ name }) => name));
  await Promise.all(all.map((machine) => machine.crash()));
  const restored = await fresh();
  await on(restored, "restore_names", second.name);
  await on(workplace, "check_unchanged");
  await Promise.all([store, workplace, restored].map((machine) => machine.crash()));
};

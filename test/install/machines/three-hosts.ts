/**
 * Scenarios with three installed hosts, an S3 store, a pool, and a client that submits continuously. `WEED`
 * must point to the SeaweedFS binary.
 */
import type { Container } from "./containers.ts";
import { on, type Story } from "./story.ts";

export async function storeAndWorkplace(
  fresh: () => Promise<Container>,
): Promise<readonly [Container, Container]> {
  if (!process.env.WEED) throw new Error("This story needs the path of SeaweedFS's program in WEED.");
  const store = await fresh();
  await on(store, "store");
  return [store, await fresh()];
}

/**
 * Invites `machine` to join as `coordinator-<nth>`, and runs the installer on it. The installer's output must
 * contain `says`.
 */
export async function add(inviter: Container, nth: number, machine: Container, says: string): Promise<void> {
  await on(inviter, "invite", `${nth}`, machine.name);
  await on(machine, "accept", `${nth}`, says);
  await on(inviter, "delete_invitation", `${nth}`);
}

async function lose(machine: Container): Promise<void> {
  await on(machine, "give_away_tokens");
  await machine.crash();
}

/** Checks the service from the client's machine, and then checks each running host. */
async function check(
  workplace: Container,
  hosts: readonly Container[],
  state: "whole" | "degraded" = "whole",
): Promise<void> {
  await on(workplace, "check_service", ...hosts.map(({ name }) => name));
  await Promise.all(hosts.map((host) => on(host, "check_host", state)));
}

/**
 * Grows a single server to three hosts, loses and replaces the original server, revokes a token, upgrades the
 * hosts, and finally restores the cluster from a backup.
 */
export const hosts: Story = async (fresh) => {
  const [store, workplace] = await storeAndWorkplace(fresh);
  const first = await fresh();
  await on(first, "first_server", "current");
  await on(workplace, "pool_and_client", "current");
  await check(workplace, [first]);
  await on(first, "get_bucket");
  await check(workplace, [first]);

  const second = await fresh();
  await add(first, 2, second, "is a learner");
  await check(workplace, [first, second]);
  const third = await fresh();
  await add(first, 3, third, "is one of 3 voters");
  await check(workplace, [first, second, third]);

  await on(workplace, "pool_knows", third.name);
  await lose(first);
  await on(workplace, "keep_admin", first.name);
  await on(workplace, "token_works", "admin", second.name, third.name);
  await check(workplace, [second, third], "degraded");
  await workplace.reboot();
  await on(second, "is_needed");
  await check(workplace, [second, third], "degraded");
  const heir = await fresh();
  await add(third, 1, heir, "sudo troika token admin --rotate");
  await on(heir, "rotate_admin");
  const all = [heir, second, third];
  await check(workplace, all);

  await on(heir, "create_token", "leaked");
  await on(workplace, "token_works", "leaked", ...all.map(({ name }) => name));
  await third.crash();
  await on(second, "revoke_token", "leaked");
  await Promise.all([on(workplace, "never_accepts", "leaked", third.name), third.boot()]);
  await check(workplace, all);

  for (const host of all) await on(host, "upgrade_host", "current");
  await check(workplace, all);
  await second.reboot();
  await check(workplace, all);

  await on(second, "last_backup");
  await Promise.all(all.map(lose));
  const restored = await fresh();
  await on(restored, "restore_host", second.name);
  await check(workplace, [restored]);
  const [fifth, sixth] = [await fresh(), await fresh()];
  await add(restored, 2, fifth, "is a learner");
  await add(restored, 3, sixth, "is one of 3 voters");
  await check(workplace, [restored, fifth, sixth]);
  await Promise.all([store, workplace, restored, fifth, sixth].map((machine) => machine.crash()));
};

/** Upgrades hosts from a release before the last one, by stopping them all first. */
export async function skipReleases(hosts: readonly [Container, ...Container[]]): Promise<void> {
  await on(hosts[0], "refuse_to_skip");
  for (const host of hosts) await on(host, "stop_host");
  for (const host of hosts) await on(host, "upgrade_stopped_host");
}

/**
 * Stops and upgrades three 0.7.0 hosts, reinvites two so that any host can issue invitations, and replaces the first
 * host before finalizing the upgrade.
 */
export const equal: Story = async (fresh) => {
  const [store, workplace] = await storeAndWorkplace(fresh);
  const [first, second, third] = [await fresh(), await fresh(), await fresh()];
  await on(first, "first_server", "older");
  await on(first, "released_directories", second.name, third.name);
  await on(second, "released_host", "2");
  await on(third, "released_host", "3");
  await on(first, "released_growth", second.name, third.name);
  await on(workplace, "pool_and_client", "older");
  await on(workplace, "check_service", first.name, second.name, third.name);

  await skipReleases([second, first, third]);
  await on(workplace, "check_service", first.name, second.name, third.name);
  await add(first, 2, second, "is one of 3 voters");
  await add(first, 3, third, "is one of 3 voters");
  await check(workplace, [first, second, third]);

  await lose(first);
  const heir = await fresh();
  await add(second, 1, heir, "If other hosts have copies of them");
  const all = [heir, second, third];
  for (const host of [second, third]) await on(host, "end_shared_tokens", "admin", "nightly-backup");
  await on(heir, "end_shared_tokens", "admin");
  await check(workplace, all);

  await on(heir, "upgrade_host", "released");
  await check(workplace, all);
  await on(heir, "upgrade_host", "current");
  await on(third, "finalize");
  await check(workplace, all);
  await Promise.all([store, workplace, ...all].map((machine) => machine.crash()));
};

/**
 * Skips from 0.7.0 to this release, and performs a rolling upgrade from the last release and a rollback to it.
 * After each step, every token must work on exactly the same hosts as before.
 */
import { on, type Story } from "./story.ts";
import { skipReleases } from "./three-hosts.ts";

export const access: Story = async (fresh) => {
  for (const packages of ["released", "older"]) {
    const all = [await fresh(), await fresh(), await fresh()] as const;
    const [first, second, third] = all;
    await on(first, "bare_server", packages);
    if (packages === "older") {
      await on(first, "released_directories", second.name, third.name);
      await on(second, "released_host", "2");
      await on(third, "released_host", "3");
      await on(first, "released_growth", second.name, third.name);
    } else {
      await on(first, "invite", "2", second.name);
      await on(second, "accept", "2", "is a learner", packages);
      await on(first, "invite", "3", third.name);
      await on(third, "accept", "3", "is one of 3 voters", packages);
    }
    for (const host of all) await on(host, "share_own_tokens");
    await on(first, "record_access", ...all.map(({ name }) => name));
    const changeTo = async (release: string): Promise<void> => {
      for (const host of [second, first, third]) {
        await on(host, "change_release", release);
        await on(first, "same_access");
      }
    };
    if (packages === "older") {
      await skipReleases([second, first, third]);
      await on(first, "same_access");
      await on(first, "finalize");
    } else await changeTo("current");
    await on(third, "create_host_token");
    await on(first, "revoke_host_token", third.name);
    if (packages === "released") await changeTo(packages);
    await Promise.all(all.map((machine) => machine.crash()));
  }
};

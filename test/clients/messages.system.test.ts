/** Checks that every client gives helpful error messages for common mistakes. */
import { describe, expect, test } from "vitest";
import { sp1Fixture } from "../proofs/registered/fixtures.ts";
import { eventually } from "../support/eventually.ts";
import type { Request } from "./driver.ts";
import { ALL, hasToolchains, OTHERS } from "./programs.ts";
import { startRelays } from "./relays.ts";
import { cluster, connect, each, idleTask, tls, unique, useCluster } from "./suite.ts";

describe.skipIf(!hasToolchains)("the clients' messages", () => {
  useCluster();

  test.for(ALL)("%s: the dashboard's address gets the origin as a suggestion", async (language, context) => {
    const { ask } = await connect(language, context, { TROIKA_URL: `${cluster.url}/dashboard#/tasks` }, 0);
    const { error } = await ask({ do: "wait", id: await idleTask(), timeout_ms: 60_000, path: "" });
    expect(error?.message).toContain(`try the address without its path: ${cluster.url}`);
  });

  test.for(ALL)(
    "%s: a wrong URL scheme or a stopped server gives a helpful error",
    async (language, context) => {
      const relays = await startRelays(cluster.url, tls);
      context.onTestFinished(() => relays.closeAll());
      const [secure = "", stopped = ""] = relays.urls;
      relays.close(1);
      for (const [url, advice] of [
        [stopped, "that the server is running"],
        [cluster.url.replace("http:", "https:"), `use ${cluster.url}`],
        [secure.replace("https:", "http:"), `use ${secure}`],
      ]) {
        const { ask } = await connect(language, context, { TROIKA_URL: url }, 0);
        const { error } = await ask({ do: "submit", circuit: "idle", request: {} });
        expect
          .soft(error)
          .toMatchObject({ code: "unreachable", message: expect.stringContaining(`${advice}`) });
      }
    },
  );

  test.concurrent.for(ALL)(
    "%s: an address with @ is rejected, and never printed",
    async (language, context) => {
      const relays = await startRelays(cluster.url, tls);
      context.onTestFinished(() => relays.closeAll());
      const [url = ""] = relays.urls;
      const { host } = new URL(url);
      // However a client splits and parses these, the only host that it can find is our relay.
      for (const TROIKA_URL of [
        `https://ann:SECRET@${host}`,
        `ann:SECRET@${host}`,
        `${url}/SECRET@${host}`,
        `${url}#SECRET@${host}`,
        `${url}/SECRET,SECRET@${host}`,
        `htps://SECRET,SECRET@${host}`,
      ]) {
        const { ask, stderr } = await connect(language, context, { TROIKA_URL }, 0);
        const { error } = await ask({ do: "list", filter: {} }).catch((exit: Error) => ({ error: exit }));
        expect(error?.message, TROIKA_URL).toMatch(/contains "@".*%40/);
        for (const part of ["SECRET", host]) expect(`${error?.message} ${stderr()}`).not.toContain(part);
      }
      expect(relays.saw(/./)).toEqual([]);
    },
  );

  each(ALL, "a repeated warning is logged once", async ({ run, submit, stderr }) => {
    const inDays = (days: number) => new Date(Date.now() + days * 86_400_000).toISOString();
    const dueIn = (days: number) => ({ input: unique(), deadline: inDays(days) });
    const [repeated, last] = [dueIn(1), dueIn(2)];
    const later = (request: Request) => ({ ...request, deadline: inDays(3) });
    for (const request of [repeated, later(repeated), later(repeated)]) await submit(request);
    await run({ do: "batch", circuit: "idle", requests: [later(repeated), later(repeated)] });
    // A different warning shows that we have read all of the earlier output.
    for (const request of [last, later(last)]) await submit(request);
    await eventually("the last warning is logged", async () => stderr().includes(last.deadline.slice(0, 10)));
    expect(stderr().match(/keeps its deadline/g)).toHaveLength(2);
  });

  each(ALL, "a condition in the wrong place is refused, not sent as data", async ({ ask }) => {
    const request = { input: JSON.stringify({ input: { block: 1 }, expect: { prefix: "0x01" } }) };
    const { error } = await ask({ do: "submit", circuit: "idle", request });
    expect(error?.message).toContain("input.expect would be passed to the prover");
  });

  each(ALL, "an empty prefix is refused", async ({ ask }) => {
    await cluster.client.circuits.put("program", {
      system: "sp1",
      program_vkey: sp1Fixture("6.1").program_vkey,
    });
    const { error } = await ask({ do: "submit", circuit: "program", request: { expect: { prefix: "0x" } } });
    expect(error?.message).toContain("expect.prefix is empty");
  });

  // A string in Rust can't hold half of a character, and troika_test.go covers Go's form of one.
  const withSurrogates = ALL.filter((language) => language !== "rust" && language !== "go");
  each(withSurrogates, "half an emoji in a tag is refused", async ({ ask }) => {
    const { error } = await ask({ do: "submit", circuit: "idle", request: { tags: ["😀".slice(0, 1)] } });
    expect(error?.message).toContain("half of a character");
  });

  const withZeroTimes = ALL.filter((language) => language === "go");
  each(withZeroTimes, "a zero time in a filter is refused", async ({ ask }) => {
    const filter = { circuit: "idle", created_before: "0001-01-01T00:00:00Z" };
    expect((await ask({ do: "list", filter })).error?.message).toContain("created_before");
  });

  // Only Python has its own timeout error. JavaScript's wait returns the unfinished task, and Go and Rust
  // leave timeouts to the caller.
  const withTimeoutErrors = OTHERS.filter((language) => language === "python" || language === "asyncio");
  each(withTimeoutErrors, "a wait that times out says what the task is waiting for", async ({ ask }) => {
    const id = await idleTask();
    const { waiting } = await cluster.client.tasks.get(id);
    const { error } = await ask({ do: "wait", id, timeout_ms: 8_000, path: "" });
    expect(error?.code).toBe("timeout");
    expect(error?.message).toContain(`task ${id} is still pending`);
    // The advice includes the address that was asked, and this client connects through a relay.
    const message = error?.message.replace(/(?<=--url )http:\/\/[\w.]+:\d+/, cluster.url);
    expect(message).toContain(waiting?.reason.slice(0, -1));
  });
});

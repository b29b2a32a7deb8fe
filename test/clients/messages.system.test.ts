/** Checks that every client gives helpful error messages for common mistakes. */
import { describe, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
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

  test.concurrent.for(ALL)("%s: an address's password appears in no message", async (language, context) => {
    const relays = await startRelays(cluster.url, tls);
    context.onTestFinished(() => relays.closeAll());
    relays.fail(({ headers }) => ({ status: 400, body: `bad header: ${headers.authorization}` }));
    relays.close(1);
    const [echoing = "", stopped = ""] = relays.urls.map((url) => url.replace("//", "//ann:SECRET@"));
    for (const url of [
      `${echoing}/dashboard`,
      echoing.replace("https:", "http:"),
      stopped,
      stopped.replace("https://", ""),
      stopped.replace("SECRET", "SECRET/@SECRET"),
      stopped.replace("SECRET", "SECRET,SECRET"),
      stopped.replace("SECRET", "SECRET@SECRET:x,SECRET"),
    ]) {
      // Without a token, Go and Rust send the password as basic authentication.
      const { ask, stderr } = await connect(language, context, { TROIKA_URL: url, TROIKA_TOKEN: "" }, 200);
      const { error } = await ask({ do: "list", filter: {} }).catch((exit: Error) => ({ error: exit }));
      expect(error, url).toBeDefined();
      for (const secret of ["SECRET", btoa("ann:SECRET")])
        expect(`${error?.message} ${stderr()}`, url).not.toContain(secret);
    }
  });

  test.concurrent.for(ALL)("%s: no advice shows the start of a password", async (language, context) => {
    // The slash in this password ends the host, so the request reaches the cluster with an unknown path.
    const TROIKA_URL = `${cluster.url}/dashboard#SECRET@troika.example`;
    const { ask } = await connect(language, context, { TROIKA_URL }, 0);
    const { error } = await ask({ do: "wait", id: await idleTask(), timeout_ms: 60_000, path: "" });
    expect(error?.message).toContain("@troika.example");
    expect(error?.message).not.toContain(new URL(cluster.url).port);
  });

  test.concurrent.for(["go", "rust"] as const)(
    "%s: hiding passwords doesn't put the blame on a valid address",
    async (language, context) => {
      const TROIKA_URL = "ann:SECRET@127.0.0.1:1,https://ann:SECRET@127.0.0.1:2";
      const { ask } = await connect(language, context, { TROIKA_URL }, 0);
      const { error } = await ask({ do: "list", filter: {} }).catch((exit: Error) => ({ error: exit }));
      expect(error?.message).toMatch(/each address in "?\*\*\*@127.0.0.1:2"? must start with/);
    },
  );

  // Up to its comma, this address looks like the host "ann" and a port, to which a token would go unencrypted.
  test.concurrent.for(ALL)("%s: no warning shows the start of a password", async (language, context) => {
    const TROIKA_URL = "http://ann:65432,SECRET@127.0.0.1:1";
    const { ask, stderr } = await connect(language, context, { TROIKA_URL }, 0);
    const { error } = await ask({ do: "list", filter: {} }).catch((exit: Error) => ({ error: exit }));
    expect(error?.message).toMatch(/address/);
    expect(`${error?.message} ${stderr()}`).not.toMatch(/65432|SECRET/);
  });

  test.concurrent.for(OTHERS)("%s: an address with a password works", async (language, context) => {
    const relays = await startRelays(cluster.url, tls);
    context.onTestFinished(() => relays.closeAll());
    const TROIKA_URL = relays.urls[0]?.replace("//", "//ann:SECRET@");
    const basic = language === "go" || language === "rust" ? `Basic ${btoa("ann:SECRET")}` : undefined;
    const { run } = await connect(language, context, { TROIKA_URL, TROIKA_TOKEN: "" });
    expect(await run({ do: "call", method: "GET", path: "/livez" })).toMatchObject({ status: "alive" });
    expect(relays.saw(/livez/)[0]?.headers.authorization).toBe(basic);
  });

  each(ALL, "a repeated warning is logged once", async ({ run, submit, stderr }) => {
    await cluster.client.circuits.put("guest", { system: "risc0", image_id: `0x${"11".repeat(32)}` });
    await submit({ input: unique() }, "guest");
    await submit({ input: unique() }, "guest");
    await run({ do: "batch", circuit: "guest", requests: [{ input: unique() }, { input: unique() }] });
    // A different warning shows that we have read all of the earlier output.
    await submit({ input: unique(), name: "n".repeat(1_000) });
    await eventually("the last warning is logged", async () =>
      stderr().includes("the field name was ignored"),
    );
    expect(stderr().match(/GHSA-g6qg-9j8p-7j87/g)).toHaveLength(1);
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

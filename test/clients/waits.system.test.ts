/**
 * Tests how the four clients' waits handle a restarting proxy, late responses, invalid IDs and unresponsive
 * hosts.
 */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { WAITED_TASKS_MAX } from "../../src/api/constants.ts";
import { eventually } from "../cluster/harness.ts";
import { ALL, hasToolchains } from "./programs.ts";
import type { RecordedRequest, Reply } from "./relays.ts";
import { cluster, connect, each, idleTask, useCluster } from "./suite.ts";

const WAIT = /^GET \/api\/v1\/tasks\//;
const WAIT_MANY = /^POST \/api\/v1\/tasks\/batch\/wait/;

type Ended = readonly { readonly id: string; readonly status: string }[];

const unknownIds = (length: number): string[] => Array.from({ length }, () => randomUUID());
const idsOf = ({ body }: RecordedRequest): string[] => JSON.parse(String(body)).task_ids;

function json(body: object): Reply {
  return { status: 200, headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
}

async function cancelledTask(): Promise<string> {
  return (await cluster.client.tasks.cancel(await idleTask())).task_id;
}

describe.skipIf(!hasToolchains)("a wait", () => {
  useCluster({ pool: true });

  test.concurrent.for(ALL)("%s: survives temporary 404s from a proxy", async (language, context) => {
    const [{ relays, ask, run }, id] = [await connect(language, context, {}, 0), await cancelledTask()];
    // Traefik has no route while the container behind it restarts. Each wait gets this 404 three times from
    // each address.
    relays.fail(({ line }) =>
      relays.saw(WAIT.test(line) ? WAIT : WAIT_MANY).length <= 9
        ? { status: 404, body: "404 page not found\n" }
        : undefined,
    );
    expect((await ask({ do: "wait", id, timeout_ms: 100_000, path: "" })).error?.code).toBe("cancelled");
    expect(await run({ do: "wait_many", ids: [id], later: [] })).toEqual([{ id, status: "cancelled" }]);
  });

  each(ALL, "uses all of its time, despite a proxy's long Retry-After", async ({ relays, submit, ask }) => {
    const id = await submit();
    relays.fail(() => ({ status: 503, headers: { "retry-after": "3600" } }));
    const started = performance.now();
    const { error } = await ask({ do: "wait", id, timeout_ms: 2_000, path: "" });
    expect(error).toBeDefined();
    expect(performance.now() - started).toBeGreaterThanOrEqual(1_990);
  });

  each(ALL, "reports the new outcome of a task that was retried and added again", async ({ relays, run }) => {
    const { tasks } = cluster.client;
    const { task_id: id } = await tasks.submit("echo", { input: { n: randomUUID() }, delay_ms: 3_600_000 });
    await tasks.cancel(id);
    const oldEnd = await tasks.get(id);
    await tasks.retry(id);
    const newEnd = await tasks.wait(id, { timeout_ms: 100_000 });

    const polls: { readonly ids: string[]; answer(ended: object[], notFound: string[]): void }[] = [];
    let isHeld = true;
    const others = (ids: string[] = []) => ids.filter((other) => other !== id);
    const endAll = ({ ids, answer }: (typeof polls)[number]) =>
      answer(ids.includes(id) ? [newEnd] : [], others(ids));
    relays.fail(async (seen, readBody) => {
      if (!WAIT_MANY.test(seen.line)) return undefined;
      await readBody();
      return new Promise<Reply>((resolve) => {
        polls.push({
          ids: idsOf(seen),
          answer: (ended, notFound) => resolve(json({ ended, not_found: notFound })),
        });
        if (!isHeld) polls.forEach(endAll);
      });
    });
    const pollOfTask = (index: number) =>
      eventually("the task is polled", async () => polls.filter(({ ids }) => ids.includes(id))[index]);

    // Fill the three long polls with unknown IDs, so that the task overflows into the short poll. It then
    // also joins the next long poll, which puts it in two requests at the same time.
    const ended = run<Ended>({
      do: "wait_many",
      ids: [...unknownIds(3 * WAITED_TASKS_MAX), id],
      later: [id],
    });
    const short = await pollOfTask(0);
    (await eventually("a long poll", async () => polls.find(({ ids }) => ids.length > 1))).answer([], []);
    const long = await pollOfTask(1);
    long.answer([oldEnd], others(long.ids));
    await pollOfTask(2);
    short.answer([oldEnd], []);
    await sleep(300);
    isHeld = false;
    polls.forEach(endAll);
    const ends = (await ended).filter((task) => task.id === id);
    expect(ends.map(({ status }) => status)).toEqual(["cancelled", "completed"]);
  });

  each(
    ALL,
    "sends one request for each response, whether or not more tasks have finished",
    async ({ relays, run }) => {
      const ids = unknownIds(1_505);
      relays.fail(async (seen, readBody) => {
        await readBody();
        const asked = idsOf(seen);
        const more = asked.length > 500;
        return json({ ended: [], not_found: asked.slice(0, more ? 500 : 1), more });
      });
      expect(await run({ do: "wait_many", ids, later: [] })).toHaveLength(ids.length);
      const polls = relays.saw(WAIT_MANY);
      expect(polls.map((poll) => idsOf(poll).length)).toEqual([1_505, 1_005, 505, 5, 4, 3, 2, 1]);
    },
  );

  each(ALL, "reports a malformed id as not-found, and the other tasks as they end", async ({ run }) => {
    const id = await cancelledTask();
    const malformed = ["order-17", "", "..", `${id}\n`, "11111111-1111-1111-1111-111111111111"];
    expect(await run({ do: "wait_many", ids: [id, ...malformed], later: [] })).toEqual([
      ...malformed.map((id) => ({ id, status: "not-found" })),
      { id, status: "cancelled" },
    ]);
  });

  test.concurrent.for(ALL)(
    "%s: 300 concurrent waits share their liveness probes",
    async (language, context) => {
      const task = await cluster.client.tasks.get(await cancelledTask());
      const end = Promise.withResolvers<void>();
      const probed: string[] = [];
      let waits = 0;
      // Use a plain HTTP server, because 300 TLS handshakes with the relays would take many seconds.
      const server = createServer(async ({ url = "" }, response) => {
        const isProbe = url.endsWith("/livez");
        if (isProbe) probed.push(url);
        else waits++;
        await (isProbe ? sleep(300) : end.promise);
        response.end(JSON.stringify(task));
      });
      await once(server.listen(0, "127.0.0.1"), "listening");
      context.onTestFinished(() => server.close().closeAllConnections());
      const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      const { run } = await connect(language, context, { TROIKA_URL: `${origin}/first,${origin}/second` });

      const began = performance.now();
      const statuses = run({ do: "wait_each", ids: Array(300).fill(task.task_id) });
      await eventually("all wait", async () => waits >= 300 && probed.length > 0, 90_000);
      await sleep(1_000);
      end.resolve();
      expect(await statuses).toEqual(Array(300).fill("cancelled"));
      const oneInTwoSeconds = Math.ceil((performance.now() - began) / 2_000);
      for (const probes of Map.groupBy(probed, String).values())
        expect(probes.length).toBeLessThanOrEqual(oneInTwoSeconds);
    },
  );

  each(ALL, "doesn't retry an unresponsive host after timing out", async ({ relays, ask }) => {
    const id = await idleTask();
    relays.fail(() => "silence");
    relays.close(1);
    relays.close(2);
    const { error } = await ask({ do: "wait", id, timeout_ms: 500, path: "" });
    expect(error?.code).toMatch(/^(timeout|unreachable)$/);
    expect(relays.saw(WAIT).length).toBeLessThanOrEqual(1);
  });

  // Only Python's `wait_many` has a timeout. In the other clients, the caller cancels the wait instead.
  const PYTHON = ALL.filter((language) => language === "python" || language === "asyncio");

  each(PYTHON, "for many tasks with a timeout of 0 reports all that have ended", async ({ relays, run }) => {
    const [id, open] = [await cancelledTask(), await idleTask()];
    const look = (ids: string[]) => run<Ended>({ do: "wait_many", ids, later: [], timeout_ms: 0 });
    expect(await look([open, id])).toEqual([{ id, status: "cancelled" }, "timeout"]);
    expect(relays.saw(WAIT_MANY)).toHaveLength(1);
    // The cluster needs three responses to report this many IDs.
    expect(await look([...unknownIds(1_200), id])).toHaveLength(1_201);
  });

  each(PYTHON, "for many tasks honors its timeout on an unresponsive host", async ({ relays, run }) => {
    const ids = [await idleTask()];
    relays.fail(() => "silence");
    expect(await run({ do: "wait_many", ids, later: [], timeout_ms: 200 })).toEqual(["timeout"]);
    expect(relays.saw(WAIT_MANY).length).toBeLessThanOrEqual(2);
  });
});

/**
 * Tests the client features that a long-running service needs: waiting for many tasks, listing, names,
 * deletion and in-memory files.
 */
import { randomBytes, randomUUID } from "node:crypto";
import { describe, expect, test } from "vitest";
import type { StoredFile } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import type { DriverResponse } from "./driver.ts";
import { ALL, hasToolchains } from "./programs.ts";
import { edgeError } from "./proxy-responses.ts";
import { faultSequence, type Reply } from "./relays.ts";
import {
  type Connected,
  cluster,
  connect,
  DOWNLOAD,
  each,
  idleTask,
  PART_BYTES,
  problem,
  sha256,
  unique,
  useCluster,
} from "./suite.ts";

const WAIT = /^POST \/api\/v1\/tasks\/batch\/wait/;
const LIST = /^GET \/api\/v1\/tasks\?/;

/** In Go and Rust, an unknown name or a missing value doesn't compile. */
const UNTYPED = ALL.filter((language) => language !== "go" && language !== "rust");

type Ended = readonly { readonly id: string; readonly status: string }[];

describe.skipIf(!hasToolchains)("the clients", () => {
  useCluster({ pool: true });

  describe("a wait for many tasks", () => {
    test.concurrent.for(ALL)(
      "%s: yields tasks as they finish, accepts new IDs, and survives an outage",
      async (language, context) => {
        const { relays, run } = await connect(language, context, {}, 0);
        const [last, first, added] = [await idleTask(), await idleTask(), await idleTask()];
        await cluster.client.tasks.cancel(added);
        relays.fail((seen) => (relays.saw(WAIT).length <= 7 ? edgeError(502, seen) : undefined));
        const ended = run<Ended>({ do: "wait_many", ids: [last, first.toUpperCase(), last], later: [added] });
        await eventually("the outage is over", async () => relays.saw(WAIT).length > 7);
        await cluster.client.tasks.cancel(first);
        // The client must poll the added task while `last` is still unfinished.
        await eventually("the added task was reported", async () =>
          relays.saw(WAIT).some(({ body, status }) => status === 200 && String(body).includes(added)),
        );
        await cluster.client.tasks.cancel(last);
        const [head, ...rest] = await ended;
        expect(head).toEqual({ id: first, status: "cancelled" });
        expect(rest.map(({ id }) => id).sort()).toEqual([added, last].sort());
      },
    );

    each(
      ALL,
      "reports missing tasks, and batches thousands of IDs into a few requests",
      async ({ relays, run }) => {
        const ids = Array.from({ length: 6_000 }, () => randomUUID());
        // The cluster reports only 500 missing tasks at a time, so the relay adds the rest.
        relays.fail((seen) => (reply) => {
          const { task_ids } = JSON.parse(String(seen.body));
          const body = JSON.stringify({
            ...JSON.parse(String(reply.body)),
            not_found: task_ids,
            more: false,
          });
          return { status: reply.status, headers: { "content-type": "application/json" }, body };
        });
        const ended = await run<Ended>({ do: "wait_many", ids, later: [] });
        expect(ended.map(({ id }) => id).sort()).toEqual(ids.toSorted());
        expect(new Set(ended.map(({ status }) => status))).toEqual(new Set(["not-found"]));
        expect(relays.saw(WAIT).length).toBeLessThan(60);
      },
    );

    each(ALL, "returns nothing for an empty list", async ({ run }) => {
      expect(await run({ do: "wait_many", ids: [], later: [] })).toEqual([]);
    });
  });

  describe("a list", () => {
    each(ALL, "follows all pages, including empty ones", async ({ relays, run }) => {
      const tags = [`a&b+c ${randomUUID()}`];
      const ids = [await idleTask({ tags }), await idleTask({ tags }), await idleTask({ tags })];
      const filter = { tag: tags[0] ?? "", circuit: "idle", limit: 1 };
      const body = JSON.stringify({ items: [], next_cursor: "999999999", request_id: "r" });
      const empty: Reply = { status: 200, headers: { "content-type": "application/json" }, body };
      relays.fail(faultSequence(LIST, empty));
      expect(await run({ do: "list", filter })).toEqual(ids.toReversed());
      await cluster.client.tasks.cancel(ids[1] ?? "");
      expect(await run({ do: "list", filter: { ...filter, status: "cancelled,failed" } })).toEqual([ids[1]]);
    });

    each(ALL, "finds tasks by their exact name", async ({ run }) => {
      const name = `Kunde "Müller" & Söhne +1 #7 100% ${randomUUID()}`;
      const [ended, open] = [await idleTask({ name }), await idleTask({ name })];
      await cluster.client.tasks.cancel(ended);
      for (const other of [`${name}.`, name.toUpperCase()]) await idleTask({ name: other });
      expect(await run({ do: "list", filter: { name } })).toEqual([open, ended]);
      expect(await run({ do: "list", filter: { name, status: "pending" } })).toEqual([open]);
      expect(await run({ do: "list", filter: { name: name.slice(1) } })).toEqual([]);
    });

    each(ALL, "finds a file's tasks", async ({ run }) => {
      const hex = Buffer.from(randomUUID()).toString("hex");
      const file = await run<StoredFile>({ do: "upload_bytes", hex });
      const id = await run({ do: "submit_upload", circuit: "idle", file });
      const list = { do: "list", filter: { file: file.file_id } } as const;
      expect(await run(list)).toEqual([id]);
    });

    each(ALL, "rejects an empty filter instead of selecting every task", async ({ ask }) => {
      for (const name of ["tag", "name", "circuit", "worker_id", "status"])
        expect((await ask({ do: "list", filter: { [name]: "" } })).error?.message, name).toContain(name);
    });

    each(UNTYPED, "rejects an unknown filter, and a name or tag without a value", async ({ ask, relays }) => {
      for (const [name, value] of Object.entries({ tags: "ann", tag: null, name: null }))
        expect((await ask({ do: "list", filter: { [name]: value } })).error?.message, name).toContain(name);
      expect(relays.saw(LIST)).toEqual([]);
    });
  });

  describe("a submission", () => {
    async function expectRejected({ ask }: Connected, options: object, reason: RegExp): Promise<void> {
      const tag = randomUUID();
      const request = { input: unique(), tags: [tag], ...options };
      expect((await ask({ do: "submit", circuit: "idle", request })).error?.message).toMatch(reason);
      expect((await cluster.client.tasks.list({ tag })).items).toEqual([]);
    }

    each(ALL, "never loses a parent whose ID is empty", async (client) => {
      await expectRejected(client, { after: { left: await idleTask(), right: "" } }, /after.right/);
    });

    each(UNTYPED, "never loses an unknown option, or an entry without a value", async (client) => {
      await expectRejected(client, { require: { gpu: "yes" } }, /require/);
      await expectRejected(client, { requires: { gpu: null } }, /requires.gpu/);
      await expectRejected(client, { after: { left: await idleTask(), right: null } }, /after.right|None/);
    });
  });

  describe("a task", () => {
    each(ALL, "is deleted even if the response is lost", async ({ relays, submit, run, ask }) => {
      const id = await submit();
      expect((await ask({ do: "delete", id })).error?.code).toBe("task-conflict");
      await run({ do: "cancel", id });
      relays.fail(faultSequence(/^DELETE/, "lose-answer"));
      await run({ do: "delete", id });
      await expect(cluster.client.tasks.get(id)).rejects.toMatchObject({ code: "task-not-found" });
      // A 503 guarantees that the request had no effect, so the client must not assume that its first attempt
      // deleted the task.
      relays.fail(faultSequence(/^DELETE/, problem(503, "no-leader")));
      expect((await ask({ do: "delete", id })).error?.code).toBe("task-not-found");
    });

    each(ALL, "with an empty ID fails immediately instead of listing all tasks", async ({ relays, ask }) => {
      for (const id of ["", ".", ".."]) {
        for (const operation of [
          { do: "wait", id, timeout_ms: 600_000, path: "" },
          { do: "delete", id },
        ] as const)
          expect((await ask(operation)).error).toMatchObject({ retryable: false });
      }
      expect(relays.saw(/./).filter(({ status = 0 }) => status < 300)).toEqual([]);
    });

    test.concurrent.for(ALL)(
      "%s: waiting for a finished task works with a timeout of zero or ten years",
      async (language, context) => {
        const [{ ask }, id] = [await connect(language, context), await idleTask()];
        await cluster.client.tasks.cancel(id);
        // Skip the zero timeout for Go and Rust. Their waits have no timeout parameter, and are canceled
        // through a context or tokio instead.
        const shortest = language === "go" || language === "rust" ? [] : [0];
        for (const timeoutMs of [...shortest, 3_650 * 86_400_000])
          expect((await ask({ do: "wait", id, timeout_ms: timeoutMs, path: "" })).error?.code).toBe(
            "cancelled",
          );
      },
    );

    each(ALL, "reports whether the task already existed", async ({ relays, run }) => {
      const submission = { do: "submit_new", circuit: "idle", request: { input: unique() } } as const;
      relays.fail(faultSequence(/^POST/, "lose-answer"));
      const first = await run<{ id: string }>(submission);
      expect([first, await run(submission)]).toEqual([
        { id: expect.any(String), existed: false },
        { id: first.id, existed: true },
      ]);
    });

    each(ALL, "that is rejected lists all its invalid fields", async ({ ask }) => {
      const request = { input: unique(), priority: 101, max_attempts: 101 };
      const alone = await ask({ do: "submit", circuit: "idle", request });
      const { value: [item] = [] } = await ask<DriverResponse[]>({
        do: "batch",
        circuit: "idle",
        requests: [request],
      });
      for (const error of [alone.error, item?.error]) {
        const names = error?.fields?.map(({ pointer }) => pointer.split("/").at(-1));
        expect(names?.sort()).toEqual(["max_attempts", "priority"]);
      }
    });
  });

  each(ALL, "upload from and download to memory, and verify the hash", async ({ run, ask, relays }) => {
    const content = randomBytes(2.5 * PART_BYTES);
    const hex = content.toString("hex");
    expect(await run({ do: "upload_bytes", hex })).toMatchObject({
      sha256: sha256(content),
      bytes: content.length,
    });
    const id = await run({ do: "submit_bytes", circuit: "echo", files: { trace: hex } });
    expect((await cluster.client.tasks.wait(id, { timeout_ms: 100_000 })).status).toBe("completed");
    relays.fail(faultSequence(DOWNLOAD, "cut-answer"));
    const result = Buffer.from(await run({ do: "read", id }), "hex");
    expect(sha256(result)).toBe(sha256(Buffer.concat([Buffer.from("{}"), content])));
    relays.fail(faultSequence(DOWNLOAD, (reply) => ({ ...reply, body: reply.body.reverse() })));
    expect((await ask({ do: "read", id })).error?.code).toBe("hash-mismatch");
  });
});

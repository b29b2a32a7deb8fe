/**
 * Tests what a call leaves behind when it is canceled or its outcome is unknown. It must release its own holds
 * on files, and never those of another call.
 */
import { randomBytes } from "node:crypto";
import { readFileSync, truncateSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { encryptText, newIdentity } from "../../src/client/age.ts";
import { createClient, type StoredFile } from "../../src/client/index.ts";
import { eventually } from "../support/eventually.ts";
import type { Operation } from "./driver.ts";
import { ALL, hasToolchains, OTHERS } from "./programs.ts";
import type { Fault, RecordedRequest } from "./relays.ts";
import {
  type Connected,
  cluster,
  connect,
  each,
  PART,
  SUBMISSION,
  storedFileWith,
  unique,
  useCluster,
  writeTempFile,
} from "./suite.ts";

const OPENING = /^POST \/api\/v1\/files$/;
const RELEASE = /\/release$/;

function newFile() {
  const content = randomBytes(10);
  const stored = () => storedFileWith(content);
  return {
    path: writeTempFile(content),
    stored,
    released: () => eventually("the file has no holds", async () => (await stored())?.holds === 0),
  };
}

/** Uploads a file for a submission that comes later, and so depends on this hold. */
async function heldFile({ run }: Connected) {
  const file = newFile();
  await run({ do: "upload", path: file.path });
  return file;
}

const taskWith = (files: Record<string, string>, options = {}) => ({ input: unique(), files, ...options });

/** Cancels an operation at its nth request that matches `pattern`, which receives `fault`. */
async function cancelAt(
  { relays, cancelWhen }: Connected,
  operation: Operation,
  [pattern, nth]: readonly [RegExp, number],
  fault: Fault | Promise<undefined>,
): Promise<void> {
  const target = (): RecordedRequest | undefined => relays.saw(pattern)[nth - 1];
  relays.fail(async (seen, readBody) => {
    await readBody();
    return seen === target() ? fault : undefined;
  });
  const code = await cancelWhen(operation, () =>
    fault === "stall-answer" ? target()?.status : target()?.body,
  );
  // If the task was already rejected, Go reports that instead.
  expect(["interrupted", "circuit-unknown"]).toContain(code);
}

describe.skipIf(!hasToolchains)("the clients", () => {
  useCluster();

  describe("a canceled submission", () => {
    each(OTHERS, "releases all of its files", async (client) => {
      const [a, b] = [newFile(), newFile()];
      const request = taskWith({ a: a.path, b: b.path });
      await cancelAt(client, { do: "submit", circuit: "idle", request }, [SUBMISSION, 1], "silence");
      for (const file of [a, b]) await file.released();
    });

    for (const [moment, target, fault] of [
      ["while it opens an upload", [OPENING, 4], "stall-answer"],
      ["while it sends a part", [PART, 3], "silence"],
      ["while it sends the tasks", [SUBMISSION, 1], "silence"],
    ] as const)
      each(OTHERS, `releases the files of every item in a batch, ${moment}`, async (client) => {
        const [shared, a, b] = [newFile(), newFile(), newFile()];
        const requests = [taskWith({ shared: shared.path, a: a.path }), taskWith({ shared: shared.path })];
        requests.push(taskWith({ b: b.path }));
        await cancelAt(client, { do: "batch", circuit: "idle", requests }, target, fault);
        for (const file of [shared, a, b]) await file.released();
      });

    each(OTHERS, "finishes releasing the files of a rejected task", async (client) => {
      const [a, b, canceled] = [newFile(), newFile(), Promise.withResolvers<undefined>()];
      const request = taskWith({ a: a.path, b: b.path });
      await cancelAt(client, { do: "submit", circuit: "unknown", request }, [RELEASE, 1], canceled.promise);
      canceled.resolve(undefined);
      for (const file of [a, b]) await file.released();
    });

    // Clients release files in order. Once `last` is released, the client has decided about the other file.
    each(OTHERS, "leaves another call's hold if its task was accepted", async (client) => {
      const [held, last] = [await heldFile(client), newFile()];
      const requests = [taskWith({ a: held.path }), taskWith({ a: last.path }, { max_attempts: 101 })];
      await cancelAt(client, { do: "batch", circuit: "idle", requests }, [SUBMISSION, 1], "stall-answer");
      await last.released();
      expect(await held.stored()).toMatchObject({ holds: 1, task_count: 1 });
    });

    each(OTHERS, "leaves another call's hold if its task is accepted later", async (client) => {
      const [held, last, arrival] = [await heldFile(client), newFile(), Promise.withResolvers<undefined>()];
      const requests = [taskWith({ a: held.path }), taskWith({ a: last.path })];
      await cancelAt(client, { do: "batch", circuit: "idle", requests }, [SUBMISSION, 1], arrival.promise);
      await last.released();
      arrival.resolve(undefined);
      await eventually("the task is accepted", async () => (await held.stored())?.task_count);
      expect(await held.stored()).toMatchObject({ holds: 1 });
    });

    each(
      OTHERS,
      "leaves another call's hold if an earlier part of its batch was accepted",
      async (client) => {
        const [held, last] = [await heldFile(client), newFile()];
        const large = Array.from({ length: 6 }, () => ({ input: unique({ pad: "x".repeat(900_000) }) }));
        const requests = [taskWith({ a: held.path }), ...large, taskWith({ a: last.path })];
        await cancelAt(client, { do: "batch", circuit: "idle", requests }, [SUBMISSION, 2], "silence");
        await last.released();
        expect(await held.stored()).toMatchObject({ holds: 1, task_count: 1 });
      },
    );

    each(OTHERS, "releases only its own hold if it had not sent its task", async (client) => {
      const [held, last] = [await heldFile(client), newFile()];
      const requests = [taskWith({ a: held.path }), taskWith({ a: last.path })];
      await cancelAt(client, { do: "batch", circuit: "idle", requests }, [PART, 2], "silence");
      await last.released();
      expect(await held.stored()).toMatchObject({ holds: 1, task_count: 0 });
    });
  });

  test.concurrent.for(ALL)(
    "%s: a submission whose responses are all lost leaves another call's hold",
    async (language, context) => {
      const client = await connect(language, context, {}, 0);
      const held = await heldFile(client);
      client.relays.fail(({ line }) => (SUBMISSION.test(line) ? "lose-answer" : undefined));
      const { error } = await client.ask({
        do: "submit",
        circuit: "idle",
        request: taskWith({ a: held.path }),
      });
      expect(error?.code).toBe("unreachable");
      expect(await held.stored()).toMatchObject({ holds: 1, task_count: 1 });
    },
  );

  describe("a named hold", () => {
    each(ALL, "is the only one that a resent task ends", async (client) => {
      const { path, stored } = newFile();
      const file = await client.run<StoredFile>({ do: "upload", path });
      await client.run({ do: "upload", path });
      for (const _ of [1, 2]) await client.run({ do: "submit_upload", circuit: "idle", file });
      expect(await stored()).toMatchObject({ holds: 1, task_count: 1 });
    });

    each(ALL, "is ended by a task that uploads two equal files", async (client) => {
      const { path, stored } = newFile();
      await client.submit(taskWith({ a: path, b: path }));
      expect(await stored()).toMatchObject({ holds: 0, task_count: 1 });
    });

    each(OTHERS, "is released by a canceled call, even if another call holds the file", async (client) => {
      const held = await heldFile(client);
      const request = taskWith({ a: held.path });
      await cancelAt(client, { do: "submit", circuit: "idle", request }, [SUBMISSION, 1], "silence");
      await eventually("one hold remains", async () => (await held.stored())?.holds === 1);
    });

    test.concurrent.for(ALL)("%s: can't be ended by another tenant", async (language, context) => {
      const ann = await connect(language, context);
      const bob = await connect(language, context, { TROIKA_TOKEN: "bob" });
      const { path } = newFile();
      const ofAnn = await ann.run<StoredFile>({ do: "upload", path });
      const ofBob = await bob.run<StoredFile>({ do: "upload", path });
      const stolen = await bob.ask({ do: "submit_upload", circuit: "idle", file: ofAnn });
      expect(stolen.error?.code).toBe("file-not-found");
      await bob.run({ do: "submit_upload", circuit: "idle", file: { ...ofAnn, file_id: ofBob.file_id } });
      const { files } = createClient({ url: cluster.url, token: "bob" });
      await expect(files.release(ofAnn)).rejects.toMatchObject({ code: "file-not-found" });
      const { items } = await cluster.client.files.list({ limit: 500 });
      expect(items.filter(({ sha256 }) => sha256 === ofAnn.sha256).map(({ holds }) => holds)).toEqual([1, 1]);
    });
  });

  each(
    OTHERS,
    "a canceled call keeps a hold without a name, which its task may have ended",
    async (client) => {
      const [held, last] = [await heldFile(client), newFile()];
      let openings = 0;
      client.relays.fail(async ({ line }, readBody) => {
        await readBody();
        if (SUBMISSION.test(line)) return "stall-answer";
        if (!OPENING.test(line) || openings++ > 0) return undefined;
        return ({ body }) => ({
          status: 200,
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ ...JSON.parse(String(body)), hold: undefined }),
        });
      });
      const requests = [taskWith({ a: held.path }), taskWith({ a: last.path }, { max_attempts: 101 })];
      await client.cancelWhen(
        { do: "batch", circuit: "idle", requests },
        () => client.relays.saw(SUBMISSION)[0]?.status,
      );
      await last.released();
      expect(await held.stored()).toMatchObject({ holds: 1, task_count: 1 });
    },
  );

  each(ALL, "a sealed task's fingerprint reaches the cluster", async ({ submit }) => {
    const { recipient } = await newIdentity();
    const fingerprint = randomBytes(32).toString("hex");
    const resealed = async () =>
      submit({ sealed: { recipient, envelope: await encryptText("{}", recipient), fingerprint } });
    expect(await resealed()).toBe(await resealed());
  });

  test.runIf(process.platform === "linux").for(ALL)(
    "%s: a canceled upload stops hashing its file",
    async (language, context) => {
      const { cancelWhen, pid, relays } = await connect(language, context);
      const [path, bytes] = [writeTempFile(""), 60e9];
      truncateSync(path, bytes);
      const bytesRead = () => Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);
      expect(await cancelWhen({ do: "upload", path }, () => bytesRead() > 100e6)).toBe("interrupted");
      await eventually("the driver has stopped reading", async () => {
        const before = bytesRead();
        await sleep(500);
        return bytesRead() - before < 1e6;
      });
      expect(bytesRead()).toBeLessThan(bytes / 2);
      expect(relays.saw(/./)).toEqual([]);
    },
  );
});

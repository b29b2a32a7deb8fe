/** Tests requests, tasks, batches and files in all four clients, and the three `job` helpers. */
import { randomBytes, randomUUID } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { armor, Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from "age-encryption";
import { describe, expect, type TestContext, test } from "vitest";
import { OPTION_NAMES } from "../../src/api/task-options.ts";
import { encryptText } from "../../src/client/age.ts";
import { ExactNumber, type StoredFile } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import type { DriverResponse } from "./driver.ts";
import { ALL, HELPERS, hasToolchains, type Language, OTHERS } from "./programs.ts";
import { type Fault, faultSequence } from "./relays.ts";
import {
  cluster,
  connect,
  DOWNLOAD,
  each,
  idleTask,
  newPath,
  PART,
  PART_BYTES,
  poolKey,
  problem,
  SUBMISSION,
  sha256,
  storedFileWith,
  unique,
  useCluster,
  writeTempFile,
} from "./suite.ts";

const BAD_GATEWAY = { status: 502, headers: { "content-type": "text/html" }, body: "<h1>Bad Gateway</h1>" };

describe.skipIf(!hasToolchains)("the clients", () => {
  useCluster({ replicas: 3, pool: true });

  describe("requests", () => {
    each(
      ALL,
      "the client skips a closed address, and keeps using the one that responds",
      async ({ relays, submit }) => {
        relays.close(0);
        relays.fail(faultSequence(SUBMISSION, BAD_GATEWAY));
        await submit();
        await submit();
        expect(relays.saw(SUBMISSION).map(({ relay }) => relay)).toEqual([1, 2, 2]);
      },
    );

    each(
      ALL,
      "retries after lost responses reuse the idempotency key, and create one task",
      async ({ relays, submit }) => {
        relays.fail(
          faultSequence(SUBMISSION, "lose-answer", "cut-answer", BAD_GATEWAY, { status: 499 }, "lose-answer"),
        );
        const tag = randomUUID();
        const id = await submit({ input: unique(), tags: [tag] });
        const keys = new Set(relays.saw(SUBMISSION).map(({ headers }) => headers["idempotency-key"]));
        expect([...keys]).toEqual([expect.any(String)]);
        expect((await cluster.client.tasks.list({ tag })).items).toMatchObject([{ task_id: id }]);
      },
    );

    each(ALL, "Retry-After is honored, even before trying other addresses", async ({ relays, submit }) => {
      relays.fail(faultSequence(SUBMISSION, problem(429, "rate-limited", { "retry-after": "1" })));
      await submit();
      const [first = 0, second = 0] = relays.saw(SUBMISSION).map(({ at }) => at);
      expect(second - first).toBeGreaterThanOrEqual(990);
    });

    each(
      ALL,
      "a rejection includes the cluster's code and message, and isn't retried",
      async ({ relays, ask }) => {
        const { error } = await ask({ do: "submit", circuit: "no such/circuit?", request: {} });
        expect(error).toMatchObject({ code: "circuit-unknown", retryable: false });
        expect(error?.message).toContain("circuit");
        expect(relays.saw(/^POST/)).toHaveLength(1);
      },
    );

    each(
      ALL,
      "an unresponsive host doesn't block a wait or an upload",
      async ({ relays, submit, run, ask }) => {
        const id = await submit();
        let silent = 0;
        relays.fail(({ relay }) => (relay === silent ? "silence" : undefined));
        await cluster.client.tasks.cancel(id);
        expect((await ask({ do: "wait", id, timeout_ms: 60_000, path: "" })).error?.code).toBe("cancelled");
        // The client must detect the unresponsive host early. Waiting for the request to time out would take
        // 35 seconds here, and many minutes for the upload below.
        const [first = 0, second = Infinity] = relays.saw(/\?wait=/).map(({ at }) => at);
        expect(second - first).toBeLessThan(15_000);
        silent = -1;
        relays.fail(({ relay, line }) => {
          if (silent < 0 && PART.test(line)) silent = relay;
          return relay === silent ? "silence" : undefined;
        });
        const content = randomBytes(100);
        await run({ do: "upload", path: writeTempFile(content) });
        expect(await storedFileWith(content)).toMatchObject({ complete: true });
      },
    );

    test.concurrent.for(ALL)(
      "%s: a submission gives up during an outage, but a wait keeps retrying",
      async (language, context) => {
        const { relays, ask } = await connect(language, context, {}, 300);
        const { task_id: id } = await cluster.client.tasks.submit("idle", { input: JSON.parse(unique()) });
        await cluster.client.tasks.cancel(id);
        relays.fail(() => problem(503, "no-leader"));
        const { error } = await ask({ do: "submit", circuit: "idle", request: {} });
        expect(error).toMatchObject({ code: "no-leader", retryable: true });
        const until = performance.now() + 1_500;
        relays.fail(({ at }) => (at < until ? BAD_GATEWAY : undefined));
        expect((await ask({ do: "wait", id, timeout_ms: 60_000, path: "" })).error?.code).toBe("cancelled");
      },
    );

    test.concurrent.for(ALL)(
      "%s: no request is sent to a host whose CA is unknown",
      async (language, context) => {
        const { relays, ask } = await connect(language, context, { NODE_EXTRA_CA_CERTS: "" }, 600_000);
        const { error } = await ask({ do: "submit", circuit: "idle", request: {} });
        expect(error?.message).toContain("NODE_EXTRA_CA_CERTS");
        expect(relays.saw(/./)).toEqual([]);
      },
    );

    test.concurrent.for(ALL)(
      "%s: the token file takes precedence, and is reloaded when it changes",
      async (language, context) => {
        const path = writeTempFile("\ufeffbob\r\n");
        const { submit } = await connect(language, context, { TROIKA_TOKEN_FILE: path });
        const owners = [];
        for (const next of ["", Buffer.from("\ufeffadmin\r\n", "utf16le"), ""]) {
          owners.push((await cluster.client.tasks.get(await submit())).owner);
          writeFileSync(path, next);
        }
        expect(owners).toEqual(["bob", "bob", "admin"]);
      },
    );

    describe("after a 401", () => {
      /** Connects with a token that the cluster rejects. `rotate` replaces it in the token file. */
      async function connectWithOldToken(language: Language, context: TestContext) {
        const path = writeTempFile("old");
        const client = await connect(language, context, { TROIKA_TOKEN_FILE: path }, 0);
        const tokens = () =>
          client.relays.saw(/ \/api/).map(({ headers }) => headers.authorization?.slice(7));
        return { ...client, tokens, rotate: (token: string) => void writeFileSync(path, token) };
      }

      test.concurrent.for(ALL)("%s: a call is repeated with a rotated token", async (language, context) => {
        const { relays, rotate, submit, run, tokens } = await connectWithOldToken(language, context);
        relays.fail(() => rotate("ann"));
        const id = await submit();
        rotate("old");
        await run({ do: "cancel", id });
        expect(tokens()).toEqual(["old", "ann", "old", "ann"]);
      });

      test.concurrent.for(ALL)(
        "%s: a wait is repeated, even after a lost response",
        async (language, context) => {
          const { relays, rotate, run, ask } = await connectWithOldToken(language, context);
          const { task_id: id } = await cluster.client.tasks.cancel(await idleTask());
          const loseAndRotate = () => {
            const faults: Fault[] = [BAD_GATEWAY];
            rotate("old");
            relays.fail(() => faults.shift() ?? rotate("ann"));
          };
          loseAndRotate();
          expect((await ask({ do: "wait", id, timeout_ms: 60_000, path: "" })).error?.code).toBe("cancelled");
          loseAndRotate();
          expect(await run({ do: "wait_many", ids: [id], later: [] })).toEqual([{ id, status: "cancelled" }]);
        },
      );

      test.concurrent.for(ALL)(
        "%s: a call is repeated once, and only with a new token",
        async (language, context) => {
          const { relays, rotate, ask, tokens } = await connectWithOldToken(language, context);
          expect((await ask({ do: "list", filter: {} })).error?.code).toBe("unauthorized");
          relays.fail(() => rotate(`wrong-${tokens().length}`));
          expect((await ask({ do: "list", filter: {} })).error?.code).toBe("unauthorized");
          expect(tokens()).toEqual(["old", "old", "wrong-2"]);
        },
      );

      test.concurrent.for(ALL)(
        "%s: a write that may have committed isn't repeated",
        async (language, context) => {
          const { relays, rotate, ask, tokens } = await connectWithOldToken(language, context);
          relays.fail(() => (tokens().length === 1 ? BAD_GATEWAY : rotate("ann")));
          expect((await ask({ do: "submit", circuit: "idle", request: {} })).error?.code).toBe(
            "unauthorized",
          );
          expect(tokens()).toEqual(["old", "old"]);
        },
      );
    });

    test.concurrent.for(OTHERS)(
      "%s: an invalid environment variable is reported without revealing the token",
      async (language, context) => {
        const cases = [
          [{ TROIKA_URL: "localhost:1" }, "http://"],
          [{ TROIKA_TOKEN_FILE: "SECRET" }, "TROIKA_TOKEN_FILE"],
          [{ TROIKA_TOKEN: "SECRET\nSECRET" }, "token"],
          [{ NODE_EXTRA_CA_CERTS: writeTempFile("no certificate") }, "PEM"],
        ] as const;
        for (const [variables, hint] of cases) {
          const { ask } = await connect(language, context, variables);
          const { error } = await ask({ do: "submit", circuit: "idle", request: {} });
          expect(error).toMatchObject({ code: "local", message: expect.stringContaining(hint) });
          expect(error?.message).not.toContain("SECRET");
        }
      },
    );

    each(OTHERS, "a redirect or a login page isn't treated as success", async ({ relays, ask }) => {
      for (const reply of [
        { status: 307, headers: { location: `${relays.urls[0]}/login` } },
        { ...BAD_GATEWAY, status: 200 },
      ]) {
        relays.fail(() => reply);
        const { error } = await ask({ do: "submit", circuit: "idle", request: {} });
        expect(error).toMatchObject({ code: "unexpected-answer", retryable: false });
      }
      expect(relays.saw(/login/)).toEqual([]);
    });

    each(OTHERS, "any other route can be called", async ({ submit, run }) => {
      const tag = randomUUID();
      const id = await submit({ input: unique(), tags: [tag] });
      const body = { action: "cancel", filter: { tag } };
      expect(await run({ do: "call", method: "POST", path: "/api/v1/tasks/bulk", body })).toMatchObject({
        changed: 1,
      });
      expect(await run({ do: "call", method: "DELETE", path: `/api/v1/tasks/${id}` })).toBeNull();
      expect(await run({ do: "call", method: "GET", path: `/api/v1/tasks?tag=${tag}` })).toMatchObject({
        items: [],
      });
    });
  });

  describe("tasks", () => {
    each(ALL, "each option reaches the cluster", async ({ relays, submit, ask }) => {
      const parent = await submit();
      const shown = {
        name: "Block 7 <ü>",
        priority: -7,
        max_attempts: 9,
        max_runtime_ms: 61_000,
        tags: ["a", "b"],
        requires: { size: "large" },
        after: { left: parent },
        deadline: "2099-01-02T03:04:05.678Z",
      };
      const request = {
        ...shown,
        input: unique(),
        files: { trace: writeTempFile(randomBytes(9), "t.bin") },
        delay_ms: 5_000,
      };
      const task = await cluster.client.tasks.get(await submit(request));
      expect(task).toMatchObject({ ...shown, files: { trace: { bytes: 9, extension: ".bin" } } });
      const pinned = { expect: { root: "7" } };
      expect((await ask({ do: "submit", circuit: "idle", request: pinned })).error?.message).toContain(
        "expect",
      );
      const bodies = relays.saw(SUBMISSION).map(({ body }) => JSON.parse(String(body)));
      expect(bodies.slice(1)).toMatchObject([{ delay_ms: 5_000 }, pinned]);
      expect([...Object.keys({ ...request, ...pinned }), "sealed"].sort()).toEqual(OPTION_NAMES.toSorted());
    });

    test.concurrent.for(ALL)(
      "%s: a task can be canceled and retried, and stays pending after a wait times out",
      async (language, context) => {
        const { submit, run, ask } = await connect(language, context);
        const id = await submit();
        await run({ do: "cancel", id });
        expect((await ask({ do: "wait", id, timeout_ms: 60_000, path: "" })).error?.code).toBe("cancelled");
        await run({ do: "retry", id });
        // Use a zero timeout for JavaScript to avoid flakiness. With any other timeout, that client reports
        // `unreachable` if the final response is two seconds late.
        const timeoutMs = language === "javascript" ? 0 : 200;
        expect((await ask({ do: "wait", id, timeout_ms: timeoutMs, path: "" })).error?.code).toBe("timeout");
        expect((await cluster.client.tasks.get(id)).status).toBe("pending");
        expect((await ask({ do: "wait", id: randomUUID(), timeout_ms: 60_000, path: "" })).error?.code).toBe(
          "task-not-found",
        );
      },
    );

    each(
      ALL,
      "numbers of 64 and 256 bits reach the provers of a pipeline",
      async ({ run, submit, result }) => {
        const inputs = [2n ** 64n - 1n, 2n ** 256n - 1n].map((n) => `{"a":"${randomUUID()}","n":${n}}`);
        const requests = inputs.map((input) => ({ input }));
        const [left, right] = await run<DriverResponse<string>[]>({ do: "batch", circuit: "echo", requests });
        const whole = await submit(
          { after: { a: left?.value, b: right?.value }, files: { c: writeTempFile("end") } },
          "echo",
        );
        expect(String(await result(whole))).toBe(`{}${inputs.join("")}end`);
      },
    );

    each(
      ALL,
      "a failed task has an error code, unless the cluster is too old",
      async ({ relays, submit, run, ask }) => {
        const parent = await submit();
        const wait = {
          do: "wait",
          id: await submit({ after: { parent } }),
          timeout_ms: 60_000,
          path: "",
        } as const;
        await run({ do: "cancel", id: parent });
        expect((await ask(wait)).error).toMatchObject({ code: "failed", error_code: "parent-failed" });
        relays.fail(() => ({ status, body }) => ({
          status,
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ ...JSON.parse(String(body)), error_code: undefined }),
        }));
        const { error } = await ask(wait);
        expect([error?.code, error?.error_code || undefined]).toEqual(["failed", undefined]);
      },
    );

    each(ALL, "a verified proof is saved with its signals", async ({ submit, result }) => {
      const id = await submit({ input: '{"preimage":["7","8"]}' }, "preimage");
      const saved = JSON.parse(String(await result(id)));
      const { proof, public_inputs } = await cluster.client.tasks.get(id);
      expect(saved).toMatchObject({ task_id: id, circuit: "preimage", proof, public_inputs });
    });

    each(
      ALL,
      "the pool opens an envelope, and the result is sealed to its owner",
      async ({ submit, result }) => {
        const encrypted = async (identity: string, text: string) => {
          const encrypter = new Encrypter();
          encrypter.addRecipient(await identityToRecipient(identity));
          return encrypter.encrypt(text);
        };
        const [own, key] = [await generateX25519Identity(), await generateX25519Identity()];
        const file = await encrypted(key, "the trace");
        const files = { data: { sha256: sha256(file), key } };
        const plain = { circuit: "echo", input: { n: 7 }, files, result_to: await identityToRecipient(own) };
        const envelope = armor.encode(await encrypted(poolKey, JSON.stringify(plain)));
        const sealed = { recipient: await identityToRecipient(poolKey), envelope };
        const decrypter = new Decrypter();
        decrypter.addIdentity(own);
        const id = await submit({ sealed, files: { data: writeTempFile(file) } }, "echo");
        expect(await decrypter.decrypt(await result(id), "text")).toBe('{"n":7}the trace');
      },
    );

    const sealedByHand = async () => {
      const recipient = await identityToRecipient(poolKey);
      return { recipient, envelope: await encryptText("{}", recipient) };
    };

    each(ALL, "a sealed task's unencrypted bytes are never sent", async ({ ask, relays }) => {
      const request = { sealed: await sealedByHand() };
      for (const plain of ["wtns and more than a header of private values", "age", ""]) {
        const files = { witness: Buffer.from(plain).toString("hex") };
        const { error } = await ask({ do: "submit_bytes", circuit: "idle", files, request });
        expect(error?.message).toMatch(/file "?witness"? .*(binary age file|sealFile)/);
      }
      expect(relays.saw(/^(POST|PUT) /)).toEqual([]);
    });

    each(
      OTHERS,
      "nothing is sent if a sealed task's file isn't a binary age file",
      async ({ ask, relays }) => {
        const sealed = await sealedByHand();
        const trace = writeTempFile(armor.decode(sealed.envelope));
        for (const content of ["wtns and more than a header of private values", sealed.envelope, "age", ""]) {
          const request = { sealed, files: { trace, witness: writeTempFile(content, "witness.age") } };
          const requests = [{ sealed, files: { trace } }, request];
          for (const action of [
            { do: "submit", request },
            { do: "batch", requests, as_list: true },
            { do: "batch", requests: [request] },
          ] as const) {
            const { error } = await ask({ ...action, circuit: "idle" });
            expect(error?.message).toMatch(/file "?witness"? isn't a binary age file/);
          }
        }
        expect(relays.saw(/^(POST|PUT) /)).toEqual([]);
      },
    );

    test("all clients keep waiting and submitting through a leader change", async (context) => {
      const clients = await Promise.all(ALL.map((language) => connect(language, context)));
      const submitters = await Promise.all(ALL.map((language) => connect(language, context)));
      await cluster.client.circuits.pause("echo");
      const input = unique();
      const results = Promise.all(
        clients.map(async ({ submit, result }) => result(await submit({ input }, "echo"))),
      );
      await eventually("all wait", async () => clients.every(({ relays }) => relays.saw(/wait=/).length > 0));
      const leader = await cluster.leader();
      await cluster.stop(leader);
      const ids = await Promise.all(submitters.map(({ submit }) => submit()));
      await cluster.client.circuits.resume("echo");
      expect((await results).map(String)).toEqual(ALL.map(() => input));
      expect(new Set(ids).size).toBe(ALL.length);
      await cluster.start(leader);
    });
  });

  describe("values", () => {
    each(ALL, "a reused object gives each task its own input", async ({ run, result }) => {
      const [id, amounts] = [randomUUID(), [100, 200, 300]];
      const taskIds = await run<string[]>({ do: "reuse", circuit: "echo", id, amounts });
      const inputs = await Promise.all(taskIds.map(async (each) => JSON.parse(String(await result(each)))));
      expect(inputs).toEqual(amounts.map((amount) => ({ id, amount })));
    });

    each(OTHERS, "`call` fails for a read beyond the newest event", async ({ ask }) => {
      const { error } = await ask({ do: "call", method: "GET", path: "/events?after=9000" });
      expect(error).toMatchObject({ code: "events-compacted", retryable: false });
    });
  });

  describe("batches", () => {
    each(ALL, "each item has its own outcome, and only accepted ones keep their files", async ({ run }) => {
      const [shared, refused] = [randomBytes(10), randomBytes(10)];
      const trace = writeTempFile(shared);
      const requests = [
        { input: unique(), files: { trace } },
        { input: unique(), files: { trace, more: writeTempFile(refused) }, max_attempts: 101 },
        { input: unique(), files: { trace } },
      ];
      expect(await run({ do: "batch", circuit: "idle", requests })).toMatchObject([
        { value: expect.any(String) },
        { error: { code: "invalid-request", message: expect.stringContaining("max_attempts") } },
        { value: expect.any(String) },
      ]);
      expect(await storedFileWith(shared)).toMatchObject({ holds: 0, task_count: 2 });
      expect(await storedFileWith(refused)).toMatchObject({ holds: 0, task_count: 0 });
    });

    test.for(ALL)("%s: a batch can have more than 500 items and 5 MiB", async (language, context) => {
      const { run, relays } = await connect(language, context);
      relays.fail(faultSequence(SUBMISSION, "lose-answer"));
      const requests = Array.from({ length: 520 }, (_, index) => ({
        input: unique({ pad: "x".repeat(index < 10 ? 600_000 : 0) }),
        name: `item ${index}`,
      }));
      const responses = await run<DriverResponse<string>[]>({ do: "batch", circuit: "idle", requests });
      expect(responses.filter(({ error }) => error)).toEqual([]);
      expect(new Set(responses.map(({ value }) => value)).size).toBe(520);
      expect((await cluster.client.tasks.get(responses[9]?.value ?? "")).name).toBe("item 9");
    });

    each(OTHERS, "an item with a retryable error is resubmitted", async ({ run, relays }) => {
      const undecided = { index: 1, problem: JSON.parse(String(problem(503, "no-leader").body)) };
      relays.fail(
        faultSequence(SUBMISSION, ({ body }) => ({
          status: 200,
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ items: JSON.parse(String(body)).items.with(1, undecided) }),
        })),
      );
      const requests = ["a", "b", "c"].map((name) => ({ input: unique(), name }));
      const responses = await run<DriverResponse<string>[]>({ do: "batch", circuit: "idle", requests });
      const tasks = await Promise.all(responses.map(({ value = "" }) => cluster.client.tasks.get(value)));
      expect(tasks.map(({ name }) => name)).toEqual(["a", "b", "c"]);
      expect(await run({ do: "batch", circuit: "idle", requests: [] })).toEqual([]);
    });
  });

  describe("files", () => {
    each(ALL, "interrupted uploads and downloads resume", async ({ run, relays }) => {
      const content = randomBytes(5.5 * PART_BYTES);
      relays.fail(
        faultSequence(PART, "cut-request", "lose-answer", ...Array(14).fill(BAD_GATEWAY), "cut-request"),
      );
      const file = await run<StoredFile>({ do: "upload", path: writeTempFile(content) });
      expect(await storedFileWith(content)).toMatchObject({ complete: true, holds: 1 });
      relays.fail(faultSequence(DOWNLOAD, "cut-answer", BAD_GATEWAY, "cut-answer", "cut-answer"));
      const path = newPath();
      await run({ do: "download", file, path });
      expect(sha256(readFileSync(path))).toBe(sha256(content));
      expect(statSync(path).mode & 0o077).toBe(0);
    });

    test.concurrent.for(ALL)(
      "%s: retrying a failed upload sends only the missing parts",
      async (language, context) => {
        const { ask, run, relays } = await connect(language, context, {}, 300);
        const content = randomBytes(6 * PART_BYTES);
        const path = writeTempFile(content);
        relays.fail(({ line }) => (line.endsWith("/parts/5") ? problem(503, "store-failed") : undefined));
        expect((await ask({ do: "upload", path })).error).toMatchObject({
          code: "store-failed",
          retryable: true,
        });
        relays.fail(() => undefined);
        await run({ do: "upload", path });
        expect(relays.saw(/parts\/0$/)).toHaveLength(1);
        expect(await storedFileWith(content)).toMatchObject({ complete: true, holds: 1 });
      },
    );

    each(ALL, "a damaged download leaves the old file as it was", async ({ run, ask, relays }) => {
      const file = await run<StoredFile>({ do: "upload", path: writeTempFile(randomBytes(100)) });
      relays.fail(faultSequence(DOWNLOAD, (reply) => ({ ...reply, body: reply.body.reverse() })));
      const path = writeTempFile("old", "result");
      expect((await ask({ do: "download", file, path })).error?.code).toBe("hash-mismatch");
      expect([readdirSync(dirname(path)), readFileSync(path, "utf8")]).toEqual([["result"], "old"]);
    });

    each(ALL, "an empty file can be uploaded and downloaded", async ({ run }) => {
      const path = newPath();
      await run({
        do: "download",
        file: await run<StoredFile>({ do: "upload", path: writeTempFile("") }),
        path,
      });
      expect(readFileSync(path, "utf8")).toBe("");
    });

    test.concurrent.for(ALL)(
      "%s: an upload succeeds if a concurrent upload of the same file finishes first",
      async (language, context) => {
        const [slow, fast] = [await connect(language, context), await connect(language, context)];
        const upload = { do: "upload", path: writeTempFile(randomBytes(2 * PART_BYTES)) } as const;
        let overtaking: Promise<StoredFile> | undefined;
        slow.relays.fail(async ({ line }) => {
          if (PART.test(line)) overtaking ??= fast.run<StoredFile>(upload);
          await overtaking;
          return undefined;
        });
        expect(await slow.run(upload)).toEqual({ ...(await overtaking), hold: expect.any(String) });
        expect(slow.relays.saw(PART).map(({ status }) => status)).toContain(409);
      },
    );

    each(ALL, "a rejected submission releases its file holds", async ({ ask }) => {
      const content = randomBytes(10);
      const request = { files: { trace: writeTempFile(content) } };
      expect((await ask({ do: "submit", circuit: "unknown", request })).error?.code).toBe("circuit-unknown");
      expect(await storedFileWith(content)).toMatchObject({ holds: 0 });
    });

    each(OTHERS, "missing and duplicate files don't leak holds", async ({ ask, submit }) => {
      const [first, twice] = [randomBytes(10), randomBytes(10)];
      const requests = [{ files: { a: writeTempFile(first) } }, { files: { a: newPath("absent.bin") } }];
      expect((await ask({ do: "batch", circuit: "idle", requests })).error?.message).toContain("absent.bin");
      expect(await storedFileWith(first)).toMatchObject({ holds: 0, task_count: 0 });
      await submit({ files: { a: writeTempFile(twice), b: writeTempFile(twice) } });
      expect(await storedFileWith(twice)).toMatchObject({ holds: 0, task_count: 1 });
    });
  });

  describe.for(HELPERS)("the job helper for %s", (circuit) => {
    const n = new ExactNumber(String(2n ** 64n - 1n));

    async function submitted(input: object, options = {}): Promise<string> {
      const body = { input: { n, nonce: randomUUID(), ...input }, ...options };
      return (await cluster.client.tasks.submit(circuit, body)).task_id;
    }

    async function outputOf(id: string): Promise<string> {
      const { proof, status, error } = await cluster.client.tasks.wait(id, { timeout_ms: 100_000 });
      if (status !== "completed") return `${status}: ${error}`;
      const path = newPath();
      await cluster.client.files.download((proof as StoredFile).file_id, path);
      return readFileSync(path, "utf8");
    }

    const pid = async () => Number((await outputOf(await submitted({ do: "describe" }))).split(" ")[0]);
    const firstFailure = (id: string) =>
      eventually(
        "an attempt has failed",
        async () => (await cluster.client.tasks.attempts(id)).items.find(({ error }) => error),
        100_000,
      );

    test("a single process handles tasks with and without files, regardless of what the prover prints", async () => {
      const first = await pid();
      const { file_id } = await cluster.client.files.upload(Buffer.from("a trace"));
      const files = { trace: { file_id, extension: ".bin" } };
      expect(await outputOf(await submitted({ do: "copy" }, { files }))).toBe("a trace");
      const id = await submitted({ do: "describe" });
      expect(await outputOf(id)).toBe(`${first} ${id} 18446744073709551615 the-key 0`);
    });

    test("a bad input fails the task immediately, while a panic or an error fails only the attempt", async () => {
      const first = await pid();
      for (const input of [{ do: "no-proof" }, { do: "copy" }, { do: "describe", n: "secret" }]) {
        const output = await outputOf(await submitted(input));
        expect(output).toMatch(/^failed: invalid-input/);
        expect(output).not.toContain("secret");
      }
      for (const kind of ["panic", "error"]) {
        expect(await outputOf(await submitted({ do: kind }, { max_attempts: 1 }))).toMatch(
          /^failed: exit-.*it went wrong/,
        );
        expect(await pid()).toBe(first);
      }
    });

    test("machine and transient failures don't count as attempts", async () => {
      for (const cause of ["transient", "machine"]) {
        const id = await submitted({ do: cause });
        expect(await firstFailure(id)).toMatchObject({
          cause,
          error: expect.stringContaining("it went wrong"),
        });
        await cluster.client.tasks.cancel(id);
        await pid();
      }
    });

    test("progress reaches clients, and SIGTERM doesn't count as an attempt", async () => {
      const [first, until] = [await pid(), newPath()];
      const id = await submitted({ do: "hold", until });
      await eventually(
        "it shows progress",
        async () => (await cluster.client.tasks.get(id)).progress === 0.25,
      );
      process.kill(first, "SIGTERM");
      expect(await firstFailure(id)).toMatchObject({ cause: "transient" });
      writeFileSync(until, "");
      expect(await outputOf(id)).toContain(id);
    });
  });

  // This test comes last, because it leaves the cluster without a quorum.
  test("`call` says why the cluster is unhealthy", async (context) => {
    const leader = await cluster.leader();
    for (const replica of cluster.replicas.filter((each) => each !== leader)) await cluster.stop(replica);
    for (const language of OTHERS) {
      const { ask } = await connect(language, context, {}, 0);
      const health = async () => (await ask({ do: "call", method: "GET", path: "/health" })).error;
      expect.soft(await eventually("the quorum is lost", health), language).toMatchObject({
        code: "no-leader",
        retryable: true,
        message: expect.stringMatching(/the cluster is unhealthy: .*quorum/),
      });
    }
  });
});

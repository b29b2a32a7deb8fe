/** Tests how the four clients handle stalled transfers and different download destinations. */

import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  chmodSync,
  lstatSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  truncateSync,
} from "node:fs";
import { readFile } from "node:fs/promises";
import { dirname } from "node:path";
import { gzipSync } from "node:zlib";
import { describe, expect } from "vitest";
import { FILE_BYTES_MAX } from "../../src/api/constants.ts";
import type { StoredFile } from "../../src/client/index.ts";
import { ALL, hasToolchains } from "./programs.ts";
import { faultSequence } from "./relays.ts";
import {
  DOWNLOAD,
  each,
  newPath,
  PART,
  PART_BYTES,
  sha256,
  storedFileWith,
  useCluster,
  writeTempFile,
} from "./suite.ts";

const STALL_MS = 1_500;
/** Shorter than a trickled response takes in total, but long enough to tolerate pauses on a busy machine. */
const PATIENT_STALL_MS = 6_000;

describe.skipIf(!hasToolchains)("the clients", () => {
  useCluster();

  describe("a transfer", () => {
    each(
      ALL,
      "is retried if it stalls while its host still responds to other requests",
      async ({ run, relays }) => {
        await run({ do: "stall_after", ms: STALL_MS });
        const [content, path] = [randomBytes(PART_BYTES), newPath()];
        relays.fail(faultSequence(PART, "silence"));
        const file = await run<StoredFile>({ do: "upload", path: writeTempFile(content) });
        expect(await storedFileWith(content)).toMatchObject({ complete: true });
        relays.fail(faultSequence(DOWNLOAD, "stall-answer"));
        await run({ do: "download", file, path });
        expect(sha256(readFileSync(path))).toBe(sha256(content));
        for (const pattern of [PART, DOWNLOAD]) {
          const [first = 0, second = Infinity] = relays.saw(pattern).map(({ at }) => at);
          expect(second - first).toBeLessThan(20_000);
        }
      },
    );

    each(ALL, "of an oversized file is rejected before any request", async ({ ask, relays }) => {
      const path = writeTempFile(Buffer.alloc(0));
      truncateSync(path, FILE_BYTES_MAX + 1);
      const message = expect.stringContaining(`limit of ${FILE_BYTES_MAX} bytes`);
      const error = { code: "too-large", message, retryable: false };
      expect(await ask({ do: "upload", path })).toMatchObject({ error });
      const request = { files: { block: path } };
      expect(await ask({ do: "submit", circuit: "idle", request })).toMatchObject({ error });
      expect(relays.saw(/POST/)).toEqual([]);
    });

    each(ALL, "isn't aborted while it makes slow progress", async ({ run, relays }) => {
      await run({ do: "stall_after", ms: PATIENT_STALL_MS });
      const [content, path] = [randomBytes(PART_BYTES), newPath()];
      const file = await run<StoredFile>({ do: "upload", path: writeTempFile(content) });
      relays.fail(({ line }) => (DOWNLOAD.test(line) ? "trickle-answer" : undefined));
      await run({ do: "download", file, path });
      expect(sha256(readFileSync(path))).toBe(sha256(content));
      expect(relays.saw(DOWNLOAD)).toHaveLength(1);
    });
  });

  describe("a download", () => {
    each(
      ALL,
      "through a proxy that drops the Range header completes, or explains why it failed",
      async ({ run, ask, relays }) => {
        const [content, path] = [randomBytes(2 * PART_BYTES), newPath()];
        const file = await run<StoredFile>({ do: "upload", path: writeTempFile(content) });
        relays.fail(({ line, headers }) => {
          if (DOWNLOAD.test(line) && relays.saw(DOWNLOAD).length === 1) return "cut-answer";
          delete headers.range;
          return undefined;
        });
        const { error } = await ask({ do: "download", file, path });
        if (error === undefined) expect(sha256(readFileSync(path))).toBe(sha256(content));
        else
          expect([error.message, readdirSync(dirname(path))]).toEqual([expect.stringContaining("Range"), []]);
      },
    );

    each(
      ALL,
      "works through a proxy that compresses it, if the client allows that",
      async ({ run, relays }) => {
        const [content, path] = [`${"a proof ".repeat((2 * PART_BYTES) / 8)}end`, newPath()];
        const file = await run<StoredFile>({ do: "upload", path: writeTempFile(content) });
        relays.fail((seen) => (reply) => {
          if (!seen.headers["accept-encoding"]?.includes("gzip")) return reply;
          const body = gzipSync(reply.body);
          const changed = {
            "content-encoding": "gzip",
            "content-length": String(body.length),
            etag: `W/${reply.headers?.etag}`,
          };
          return { ...reply, headers: { ...reply.headers, ...changed }, body };
        });
        await run({ do: "download", file, path });
        expect(readFileSync(path, "utf8")).toBe(content);
      },
    );

    each(
      ALL.filter((language) => language === "go" || language === "rust"),
      "needs only the file's id, and still checks the hash",
      async ({ run, ask, relays }) => {
        for (const content of [Buffer.alloc(0), randomBytes(PART_BYTES)]) {
          const { file_id } = await run<StoredFile>({ do: "upload", path: writeTempFile(content) });
          const download = { do: "download", file: { file_id } as StoredFile, path: newPath() } as const;
          relays.fail(faultSequence(DOWNLOAD, "cut-answer"));
          await run(download);
          expect(sha256(readFileSync(download.path))).toBe(sha256(content));
          if (content.length === 0) continue;
          relays.fail(faultSequence(DOWNLOAD, (reply) => ({ ...reply, body: reply.body.reverse() })));
          expect((await ask(download)).error?.code).toBe("hash-mismatch");
        }
      },
    );

    each(ALL, "to a symbolic link replaces its target, which keeps its mode", async ({ run }) => {
      const file = await run<StoredFile>({ do: "upload", path: writeTempFile("new") });
      const [old, absent] = [writeTempFile("old", "result"), newPath()];
      chmodSync(old, 0o640);
      for (const target of [old, absent]) {
        const path = newPath("latest");
        symlinkSync(target, path);
        await run({ do: "download", file, path });
        expect([lstatSync(path).isSymbolicLink(), readFileSync(target, "utf8")]).toEqual([true, "new"]);
        expect([path, target].flatMap((each) => readdirSync(dirname(each)))).toEqual(["latest", "result"]);
      }
      expect(statSync(old).mode & 0o777).toBe(0o640);
    });

    each(ALL, "is written to a pipe only after its hash is verified", async ({ run, ask, relays }) => {
      const content = randomBytes(3 * PART_BYTES);
      const file = await run<StoredFile>({ do: "upload", path: writeTempFile(content) });
      const path = newPath("pipe");
      execFileSync("mkfifo", [path]);
      // The pipe has no reader yet, so a client that opens it before it has checked the hash would hang.
      relays.fail(faultSequence(DOWNLOAD, (reply) => ({ ...reply, body: reply.body.reverse() })));
      expect((await ask({ do: "download", file, path })).error?.code).toBe("hash-mismatch");
      const [received] = await Promise.all([readFile(path), run({ do: "download", file, path })]);
      expect(sha256(received)).toBe(sha256(content));
      expect([lstatSync(path).isFIFO(), readdirSync(dirname(path))]).toEqual([true, ["pipe"]]);
    });
  });
});

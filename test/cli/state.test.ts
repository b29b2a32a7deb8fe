/** Tests the validation and locking of a local cluster's state directory. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { DatabaseSync } from "node:sqlite";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { type Layout, layoutOf } from "../../cli/local-cluster/layout.ts";
import { emptyState, openState, requireDirectory } from "../../cli/local-cluster/state.ts";
import { acquireLock, runningCluster } from "../../process/lock.ts";
import { unpackStorage } from "../upgrade/recorded.ts";

let root: string;
let layout: Layout;

function layoutFor(replicas: 1 | 3): Layout {
  return layoutOf({ stateRoot: root, replicas, port: 8080, https: false });
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "troika-state-"));
  layout = layoutFor(3);
  mkdirSync(layout.directory, { recursive: true });
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

function describeCluster(description: unknown): void {
  const text = typeof description === "string" ? description : JSON.stringify(description);
  writeFileSync(join(layout.directory, "cluster.json"), text);
}

const VALID = {
  // Release 0.10.0 must still accept the directory.
  v: 3,
  cluster_id: "troika",
  replicas: 3,
  founded_at: "2026-11-01T00:00:00.000Z",
};

describe("a state directory", () => {
  test("is initialized if it is empty, and recognized at the next start", () => {
    const first = openState(layout);
    expect(first.created).toBe(true);
    expect(openState(layout)).toEqual({ created: false, createdAt: first.createdAt });
  });

  test("has a separate subdirectory and cluster id for each number of replicas", () => {
    const single = layoutFor(1);
    expect([layout.clusterId, single.clusterId]).toEqual(["troika", "troika-1"]);
    expect(single.directory).not.toBe(layout.directory);
  });

  test.each([
    ["text that is no JSON", "{", "cluster.json is damaged"],
    ["a description without its fields", { v: 1 }, "cluster.json is damaged"],
    [
      "another version",
      { ...VALID, v: 6 },
      "has version 6, but this release supports versions 2 to 5. Use the newer release",
    ],
    [
      "another number of replicas",
      { ...VALID, replicas: 5 },
      "cluster troika with 5 replicas, not of troika with 3",
    ],
    [
      "another cluster",
      { ...VALID, cluster_id: "other" },
      "cluster other with 3 replicas, not of troika with 3",
    ],
  ])("rejects %s, and explains how to recover", (_, description, expected) => {
    describeCluster(description);
    expect(() => openState(layout)).toThrow(expected);
    expect(() => openState(layout)).toThrow("--fresh");
  });

  /**
   * Until table format 3, cluster.json always recorded version 1, regardless of the tables' actual version.
   */
  describe("whose cluster.json has version 1", () => {
    const storeIdentity = (v: number) => {
      mkdirSync(layout.persistDirectory);
      const database = new DatabaseSync(join(layout.persistDirectory, `${"a".repeat(64)}.sqlite`));
      database.exec("CREATE TABLE state (key TEXT PRIMARY KEY, body TEXT NOT NULL)");
      database.exec(`INSERT INTO state VALUES ('identity', '{"v":${v},"name":"coordinator-1"}')`);
      database.close();
    };

    test("is rejected if its tables have version 1", () => {
      storeIdentity(1);
      describeCluster({ ...VALID, v: 1 });
      expect(() => openState(layout)).toThrow(
        /has version 1, .* Export the data with the older release, and import .* --fresh/,
      );
    });

    test("is reused if its tables are readable, and marked so that older releases reject it", async () => {
      await unpackStorage("0.1.0-early", layout.persistDirectory);
      describeCluster({ ...VALID, v: 1 });
      expect(openState(layout)).toEqual({ created: false, createdAt: VALID.founded_at });
      expect(JSON.parse(readFileSync(join(layout.directory, "cluster.json"), "utf8"))).toEqual(VALID);
    });

    test("is reused if nothing has been stored yet", () => {
      describeCluster({ ...VALID, v: 1 });
      expect(openState(layout).created).toBe(false);
    });
  });

  test("storage without cluster.json is rejected instead of overwritten", () => {
    mkdirSync(layout.persistDirectory, { recursive: true });
    expect(() => openState(layout)).toThrow("cluster.json is missing");
  });

  test("a file at the path of the directory is reported as an error", () => {
    rmSync(layout.directory, { recursive: true });
    writeFileSync(layout.directory, "");
    expect(() => requireDirectory(layout)).toThrow("is a file");
  });

  test("a reset removes state and logs, so that the next start creates a new cluster", () => {
    openState(layout);
    mkdirSync(join(layout.persistDirectory, "v3"));
    mkdirSync(layout.logDirectory);
    emptyState(layout);
    expect(existsSync(layout.persistDirectory)).toBe(false);
    expect(openState(layout).created).toBe(true);
  });
});

describe("the state directory's lock", () => {
  const running = { router_url: "http://localhost:8080", members: [], log_directory: "/logs" };

  test("rejects a second launcher, and reports which process holds the lock", () => {
    const lock = acquireLock(layout.directory, running);
    expect(() => acquireLock(layout.directory, running)).toThrow(
      `process ${process.pid}, http://localhost:8080`,
    );
    expect(runningCluster(layout.directory)).toMatchObject(running);
    lock.release();
    expect(runningCluster(layout.directory)).toBeUndefined();
    expect(acquireLock(layout.directory, running).takenOver).toBe(false);
  });

  test("is taken over from a launcher that was killed", async () => {
    const dead = spawn(process.execPath, ["-e", "0"]);
    await once(dead, "exit");
    const file = join(layout.directory, "lock.json");
    writeFileSync(file, JSON.stringify({ v: 1, pid: dead.pid, ...running }));
    expect(runningCluster(layout.directory)).toBeUndefined();
    expect(acquireLock(layout.directory, running).takenOver).toBe(true);
    expect(JSON.parse(readFileSync(file, "utf8")).pid).toBe(process.pid);
  });

  test.runIf(process.platform === "linux")(
    "is taken over after kill -9, even while the killed launcher is still a zombie",
    async () => {
      // Create a parent that never reaps its child: the shell starts the child, and then replaces itself with
      // `cat`.
      const parent = spawn("bash", ["-c", "sleep 60 & echo $!; exec cat"]);
      const lines = createInterface(parent.stdout)[Symbol.asyncIterator]();
      const pid = Number((await lines.next()).value);
      parent.stdin.write("cat answers\n");
      await lines.next();
      process.kill(pid, "SIGKILL");
      const fields = () => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
      await vi.waitFor(() => expect(fields()[0]).toBe("Z"), { timeout: 30_000 });
      const file = join(layout.directory, "lock.json");
      writeFileSync(file, JSON.stringify({ v: 1, pid, started: fields()[19], ...running }));
      expect(runningCluster(layout.directory)).toBeUndefined();
      expect(acquireLock(layout.directory, running).takenOver).toBe(true);
      parent.stdin.end();
    },
  );

  test.runIf(process.platform === "linux")("is taken over if another process has reused its PID", () => {
    writeFileSync(
      join(layout.directory, "lock.json"),
      JSON.stringify({ v: 1, pid: process.pid, started: "1", ...running }),
    );
    expect(acquireLock(layout.directory, running).takenOver).toBe(true);
  });

  test("is taken over if its file is truncated, as can happen on a full disk", () => {
    writeFileSync(join(layout.directory, "lock.json"), '{"v":1,"pi');
    expect(acquireLock(layout.directory, running).takenOver).toBe(true);
  });

  test("isn't removed by a launcher that no longer owns it", () => {
    const lock = acquireLock(layout.directory, running);
    const file = join(layout.directory, "lock.json");
    writeFileSync(file, JSON.stringify({ v: 1, pid: 1, ...running }));
    lock.release();
    expect(existsSync(file)).toBe(true);
  });
});

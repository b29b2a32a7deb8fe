/**
 * The disk store works only on a single host. These tests check that a cluster can't add a second member
 * while the disk store contains files, and can't store files there once it has a second member.
 */
import { once } from "node:events";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { request, ServerResponse } from "node:http";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { FileSweeper } from "../../src/replica/leader/file-sweep.ts";
import { soleMember } from "../../src/replica/membership/unshared-files.ts";
import { SETTLED_AFTER_MS } from "../../src/state-machine/apply/files.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import type { StateMachine } from "../../src/state-machine/index.ts";
import { troika } from "../cli/in-process.ts";
import { eventually } from "../cluster/harness.ts";
import { initHost, runHost, setVariables } from "./one-host.ts";
import { hashOfStored, seededBytes, sha256Of } from "./support.ts";

const bytes = seededBytes("growth", 1_000);
const RESTORED_PART = `/api/v1/cluster/import/files/${crypto.randomUUID()}/0.a?export_id=${crypto.randomUUID()}&sha256=${sha256Of(bytes)}`;
const WITH_STEPS = { code: "no-file-store", message: expect.stringMatching(/S3_URL.*hosts move-files/) };
const NOT_ALONE = { code: "no-file-store", message: expect.stringMatching(/several hosts.*S3_URL/) };

/** Starts a single-host cluster, and a second host that hasn't joined it. */
async function twoHosts() {
  const first = await initHost();
  const host = await runHost(first.directory);
  await host.client.files.list();
  const { directory, ...second } = await initHost(2, first.directory);
  await runHost(directory);
  const hasObjects = () => existsSync(join(first.directory, "store/files"));
  return { ...host, first, second, hasObjects };
}

test("only a new single-host cluster without a bucket gets a disk store", async () => {
  const { directory } = await initHost();
  rmSync(join(directory, "store"), { recursive: true });
  await troika("hosts", "init", join(directory, ".."));
  const second = await initHost(2, directory);
  const names = [1, 2, 3].map((n) => `--name=coordinator-${n}=http://127.0.0.1:${n}`);
  await troika("hosts", "init", join(directory, "three"), ...names);
  const s3 = join(directory, "s3.json");
  writeFileSync(s3, '{"S3_URL":"http://127.0.0.1:1/b","S3_ACCESS_KEY_ID":"a","S3_SECRET_ACCESS_KEY":"b"}');
  await troika("hosts", "init", join(directory, "s3"), "--variables", s3, ...names.slice(0, 1));
  const others = ["three", "s3"].map((name) => join(directory, name, "coordinator-1"));
  expect([directory, second.directory, ...others].filter((host) => existsSync(join(host, "store")))).toEqual(
    [],
  );
});

test("adding a host fails while the disk store contains files or a circuit needs it for results", async () => {
  const { client, first, second, hasObjects } = await twoHosts();
  const { file_id } = await client.files.upload(bytes);
  await expect(client.cluster.add(second)).rejects.toMatchObject(WITH_STEPS);
  // Re-adding the existing host is still allowed, because that only records its address.
  await client.cluster.add({ node_id: first.node_id, address: first.address });
  await client.files.delete(file_id);
  await eventually("the file is swept", async () => !hasObjects());

  const restored = join(first.directory, "store/files/not-imported-yet");
  mkdirSync(restored, { recursive: true });
  writeFileSync(join(restored, "0.a"), bytes);
  await expect(client.cluster.add(second)).rejects.toMatchObject(WITH_STEPS);
  rmSync(restored, { recursive: true });

  await client.circuits.put("stark", { system: "external" });
  await expect(client.cluster.add(second)).rejects.toMatchObject(WITH_STEPS);
  await client.circuits.retire("stark");
  await client.cluster.add(second);
});

test("the disk store accepts uploads only while its host is the sole member, regardless of host.json", async () => {
  const { client, first, second, kill } = await twoHosts();
  await client.cluster.add(second);
  await expect(client.files.upload(bytes)).rejects.toMatchObject(NOT_ALONE);
  await expect(client.circuits.put("stark", { system: "external" })).rejects.toMatchObject(NOT_ALONE);
  await client.cluster.remove(second.node_id);
  const { file_id } = await client.files.upload(bytes);

  await kill();
  await initHost(3, first.directory);
  const again = await runHost(first.directory);
  expect(await hashOfStored(again.client, file_id)).toBe(sha256Of(bytes));
  await again.client.files.upload(seededBytes("another", 10));
});

/**
 * Starts a proxy to `target` and returns its address. The proxy runs `before` just before it forwards the
 * leader's join command. By then, the leader has already checked once that the disk store is empty.
 */
async function relayTo(target: string, before: () => Promise<unknown>): Promise<string> {
  async function* delayJoin(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      if (chunk.includes('"action":"join"')) await before();
      yield chunk;
    }
  }
  const relay = createServer((socket) => {
    socket.on("error", () => undefined);
    pipeline(socket, delayJoin, connect(Number(new URL(target).port), "127.0.0.1"), socket, () => undefined);
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void relay.close());
  return `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
}

test("adding a host fails if a file part is restored while the leader is contacting the new host", async () => {
  const { client, first, second } = await twoHosts();
  const restored = join(first.directory, "store/files/not-imported-yet");
  const address = await relayTo(second.address, async () => {
    mkdirSync(restored, { recursive: true });
    writeFileSync(join(restored, "0.a"), bytes);
  });
  await expect(client.cluster.add({ ...second, address })).rejects.toMatchObject(WITH_STEPS);
});

test("adding a host fails if an upload starts while the leader is contacting the new host", async () => {
  const { client, url, second, hasObjects } = await twoHosts();
  // Start the upload without sending any parts, so that only the file's record can block the new host.
  const body = JSON.stringify({ sha256: sha256Of(bytes), bytes: bytes.length });
  const address = await relayTo(second.address, () =>
    fetch(`${url}/api/v1/files`, { method: "POST", headers: { "content-type": "application/json" }, body }),
  );
  await expect(client.cluster.add({ ...second, address })).rejects.toMatchObject(WITH_STEPS);
  const { file_id } = await client.files.upload(bytes);
  expect(await hashOfStored(client, file_id)).toBe(sha256Of(bytes));

  await client.files.delete(file_id);
  await eventually("the file is swept", async () => !hasObjects());
  await client.cluster.add(second);
});

test("when an upload races with adding a host, exactly one succeeds", async () => {
  const { client, second, hasObjects } = await twoHosts();
  for (const requestsBefore of [0, 1, 2, 3, 4, 6, 8, 12]) {
    const uploadLater = async () => {
      for (let sent = 0; sent < requestsBefore; sent++) await client.health();
      return client.files.upload(bytes);
    };
    const [added, uploaded] = await Promise.allSettled([client.cluster.add(second), uploadLater()]);
    if (uploaded.status === "fulfilled") {
      expect(added).toMatchObject({ reason: WITH_STEPS });
      await client.files.delete(uploaded.value.file_id);
      await eventually("the file is swept", async () => !hasObjects());
    } else {
      expect([added.status, uploaded.reason, hasObjects()]).toMatchObject(["fulfilled", NOT_ALONE, false]);
      await client.cluster.remove(second.node_id);
    }
    expect((await client.files.list()).items).toEqual([]);
  }
});

test("restoring a file part fails if a host is added while the part is still being uploaded", async () => {
  const { client, url, first, second } = await twoHosts();
  const part = request(url + RESTORED_PART, { method: "PUT", headers: { "content-length": bytes.length } });
  const response = once(part, "response").then(([response]) => json(response));
  part.write(bytes.subarray(0, 1));
  await eventually("the part is admitted", async () => existsSync(join(first.directory, "store/restoring")));
  await client.cluster.add(second);
  part.end(bytes.subarray(1));
  expect(await response).toMatchObject({ code: "no-file-store" });
});

test("restoring a file part fails if it races with the leader's final store check before adding a host", async () => {
  const { client, url, second } = await twoHosts();
  let outcome: Promise<unknown> | undefined;
  // Delay the final listing. The disk store runs in this process, and the listing is its next response after
  // the join command.
  const address = await relayTo(second.address, async () => {
    const end = vi.spyOn(ServerResponse.prototype, "end");
    end.mockImplementation(function (this: ServerResponse, listing) {
      end.mockRestore();
      outcome ??= fetch(url + RESTORED_PART, { method: "PUT", body: bytes }).then((response) =>
        response.json(),
      );
      void Promise.race([outcome, sleep(1_000)]).then(() => this.end(listing));
      return this;
    });
  });
  await client.cluster.add({ ...second, address });
  expect(await outcome).toMatchObject({ code: "no-file-store" });
});

test("once a host is added, the leader rejects a circuit with result files even if a router accepted it", async () => {
  const first = await initHost();
  const { client } = await runHost(first.directory);
  await client.files.list();
  const { directory, ...second } = await initHost(2, first.directory);
  const joined = await runHost(directory);
  await client.cluster.add(second);
  await joined.kill();
  // Give this router a dummy bucket so that it accepts the circuit, as the first router would have just
  // before the host was added.
  setVariables(directory, {
    S3_URL: `${second.address}/b`,
    S3_ACCESS_KEY_ID: "a",
    S3_SECRET_ACCESS_KEY: "b",
  });
  const other = await runHost(directory);
  await other.client.circuits.list();
  await expect(
    createClient({ url: other.url, retry_for_ms: 0 }).circuits.put("stark", { system: "external" }),
  ).rejects.toThrow("one host has no S3_URL");
});

test("a host doesn't count as the sole member while a membership change is uncommitted", () => {
  const committed = (...ids: readonly string[]) =>
    ({
      members: { all: () => ids.map((replicaId) => ({ replica_id: replicaId, role: "voter" })) },
    }) as unknown as StateMachine;
  expect(soleMember(["a"], committed("a"))).toBeDefined();
  expect(soleMember(["a", "b"], committed("a"))).toBeUndefined();
  expect(soleMember(["a"], committed("a", "b"))).toBeUndefined();
});

test("a leader without a file store drops a deleted file's record only if its objects were already removed", async () => {
  const deleted = (fileId: string, due: number) =>
    ({ file_id: fileId, state: "deleted", closed_at: 5, due }) as FileRecord;
  const due = [deleted("swept", 5 + SETTLED_AFTER_MS), deleted("unswept", 5)];
  expect(await new FileSweeper().sweep(undefined, due, 2 * SETTLED_AFTER_MS)).toMatchObject({
    files: [{ emptied: true }, { emptied: false, failed: true }],
  });
});

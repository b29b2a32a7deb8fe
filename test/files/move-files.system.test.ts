/**
 * Tests `hosts move-files`, which moves a single host's files to a bucket (SeaweedFS here) so that the
 * cluster can grow to three hosts.
 */
import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import { troika } from "../cli/in-process.ts";
import { hasS3, type S3Server, startS3 } from "../support/s3.ts";
import { initHost, runHost, setVariables } from "./one-host.ts";
import { hashOfStored, seededBytes, sha256Of } from "./support.ts";

let s3: S3Server;
beforeAll(async () => {
  if (hasS3()) s3 = await startS3();
});
beforeEach(({ skip }) => skip(s3 === undefined, "SeaweedFS is not installed"));
afterAll(() => s3?.stop());

const move = (directory: string) => troika("hosts", "move-files", directory);
const spawnTroika = (...args: readonly string[]) =>
  promisify(execFile)(process.execPath, [join(import.meta.dirname, "../../cli/troika.js"), ...args]);

/**
 * Sets up a stopped host with one 12-part file. A proxy in front of the bucket calls `onPut` with each
 * uploaded part.
 */
async function hostBehindRelay(onPut: (body: Buffer) => void) {
  const relay = createServer(async (incoming, outgoing) => {
    const { method, headers, url = "" } = incoming;
    const body = await buffer(incoming).catch(() => undefined);
    if (body === undefined) return;
    if (method === "PUT") onPut(body);
    request(new URL(url, s3.variables.S3_URL), { method, headers }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers)),
    )
      .on("error", () => outgoing.destroy())
      .end(body);
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void relay.close());
  const { directory } = await initHost();
  setVariables(directory, {
    ...s3.variables,
    S3_URL: `http://127.0.0.1:${(relay.address() as AddressInfo).port}/troika`,
  });
  const key = `files/${crypto.randomUUID()}`;
  const dir = join(directory, "store", key);
  mkdirSync(dir, { recursive: true });
  const parts = Array.from({ length: 12 }, (_, part) => `${part}.a`).sort();
  for (const part of parts) writeFileSync(join(dir, part), part);
  const inBucket = () => Promise.all(parts.map(async (part) => (await s3.fetch(`/${key}/${part}`)).text()));
  return { directory, folder: dir, parts, inBucket };
}

test("after the move, the cluster grows, and its files outlive the first host", async () => {
  const { directory } = await initHost();
  const alone = await runHost(directory);
  const bytes = seededBytes("moved", 9e6);
  const { file_id } = await alone.client.files.upload(bytes);
  await expect(move(directory)).rejects.toThrow("doesn't specify a bucket");
  setVariables(directory, { ...s3.variables, S3_SECRET_ACCESS_KEY: "wrong" });
  await expect(move(directory)).rejects.toThrow("The host is running");
  await alone.kill();
  await expect(move(directory)).rejects.toThrow(/SignatureDoesNotMatch.*still has all/);
  setVariables(directory, s3.variables);
  expect((await move(directory)).output).toContain("1 file (9.0 MB)");
  expect((await move(directory)).output).toContain("0 files");
  expect(existsSync(join(directory, "store"))).toBe(false);

  const added = [await initHost(2, directory), await initHost(3, directory)];
  const first = await runHost(directory);
  const others = await Promise.all(added.map((host) => runHost(host.directory)));
  const names = added.map(({ node_id, address }) => `--name=${node_id}=${address}`);
  for (const _ of ["once", "again"]) await troika("cluster", "grow", ...names, "--url", first.url);
  await first.kill();
  for (const { client } of others) expect(await hashOfStored(client, file_id)).toBe(sha256Of(bytes));
});

test("an interrupted move loses nothing, blocks the host from starting, and can be resumed", async () => {
  let puts = 0;
  const { directory, folder, parts, inBucket } = await hostBehindRelay(() => {
    if (++puts === 7) moving.child.kill("SIGKILL");
  });
  const moving = spawnTroika("hosts", "move-files", directory);
  await expect(moving).rejects.toMatchObject({ signal: "SIGKILL" });
  expect(readdirSync(folder)).toEqual(parts);
  await expect(runHost(directory)).rejects.toThrow(/still has files.*hosts move-files/);
  await expect(spawnTroika("serve", directory)).rejects.toThrow("still has files");
  puts = 0;
  await move(directory);
  expect(puts).toBeLessThan(parts.length);
  expect(await inBucket()).toEqual(parts);
});

test("files stay on disk until they have been read back from the bucket unchanged", async () => {
  let damages = true;
  const { directory, folder, parts, inBucket } = await hostBehindRelay((body) => {
    if (damages && String(body) === "9.a") body.fill(0);
  });
  await expect(move(directory)).rejects.toThrow("returned different bytes");
  expect(readdirSync(folder)).toEqual(parts);
  damages = false;
  await move(directory);
  expect(await inBucket()).toEqual(parts);
});

test("a part that arrives during the move is not deleted", async () => {
  const { directory, folder, parts } = await hostBehindRelay(() =>
    writeFileSync(join(folder, "99.a"), "late"),
  );
  await expect(move(directory)).rejects.toThrow("changed during the move");
  expect(readdirSync(folder)).toEqual([...parts, "99.a"]);
});

test("when run as root, the move drops to the permissions of the directory's owner", async ({ skip }) => {
  skip(process.getuid?.() !== 0, "this user is not root");
  const { directory, folder, parts, inBucket } = await hostBehindRelay(() => undefined);
  const secret = join(directory, "../of-root");
  writeFileSync(secret, "secret", { mode: 0o600 });
  chmodSync(join(directory, ".."), 0o755);
  execFileSync("chown", ["-R", "65534:65534", directory]);
  symlinkSync(secret, join(folder, "99.a"));
  await expect(spawnTroika("hosts", "move-files", directory)).rejects.toThrow(/permission.*99\.a/);
  chmodSync(secret, 0o644);
  await spawnTroika("hosts", "move-files", directory);
  expect(await inBucket()).toEqual(parts);
});

/**
 * Runs SeaweedFS as a real S3 server on loopback, with one bucket that requires signed requests. Set `WEED`
 * to override the path of its binary.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { AwsClient } from "aws4fetch";
import { eventually } from "../cluster/harness.ts";
import { killOnExit, removeOnExit } from "./children.ts";
import { freePort } from "./ports.ts";

const WEED = process.env.WEED ?? "weed";
const READER = "troika-reader";
const PARTS = ["s3", "master", "volume", "filer"];

export function hasS3(): boolean {
  return spawnSync(WEED, ["version"]).error === undefined;
}

export interface S3Server {
  readonly variables: Readonly<Record<"S3_URL" | "S3_ACCESS_KEY_ID" | "S3_SECRET_ACCESS_KEY", string>>;
  /** An override for `variables` that selects a read-only access key. */
  readonly reader: Readonly<Record<"S3_ACCESS_KEY_ID", string>>;
  /** Sends a signed request. `path` is relative to the bucket's URL. */
  fetch(path: string, init?: RequestInit): Promise<Response>;
  /** Creates another bucket, and returns its variables. */
  addBucket(name: string): Promise<S3Server["variables"]>;
  stop(): Promise<void>;
}

export async function startS3(): Promise<S3Server> {
  const directory = removeOnExit(await mkdtemp(join(tmpdir(), "troika-s3-")));
  const [accessKey, secretKey] = ["troika-test", crypto.randomUUID()];
  const identities = [
    { name: "test", credentials: [{ accessKey, secretKey }], actions: ["Admin", "Read", "Write", "List"] },
    { name: "reader", credentials: [{ accessKey: READER, secretKey }], actions: ["Read", "List"] },
  ];
  await writeFile(join(directory, "s3.json"), JSON.stringify({ identities }));
  const port = await freePort(1, 2, 3, 4, 5, 6, 7);
  const flags = [
    ...["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-dir=."],
    ...[
      "-s3",
      "-s3.config=s3.json",
      "-s3.port.iceberg=0",
      "-s3.localSocket=s3.sock",
      "-filer.localSocket=filer.sock",
    ],
    ...["-master.raftHashicorp", "-master.electionTimeout=1s", "-volume.max=1000"],
    ...PARTS.flatMap((part, nth) => [
      `-${part}.port=${port + 2 * nth}`,
      `-${part}.port.grpc=${port + 2 * nth + 1}`,
    ]),
  ];
  // Allocate one volume per bucket instead of the default seven.
  const env = { ...process.env, WEED_MASTER_VOLUME_GROWTH_COPY_1: "1" };
  const child = killOnExit(
    spawn(WEED, ["-logtostderr", "server", ...flags], { cwd: directory, env, stdio: "ignore" }),
  );
  await once(child, "spawn");
  const ended = once(child, "exit");
  const url = `http://127.0.0.1:${port}/troika`;
  const client = new AwsClient({
    accessKeyId: accessKey,
    secretAccessKey: secretKey,
    service: "s3",
    retries: 0,
  });
  const server: S3Server = {
    variables: { S3_URL: url, S3_ACCESS_KEY_ID: accessKey, S3_SECRET_ACCESS_KEY: secretKey },
    reader: { S3_ACCESS_KEY_ID: READER },
    fetch: (path, init) => client.fetch(url + path, init),
    async addBucket(name) {
      const S3_URL = new URL(name, url).href;
      const put = async (path: string, body = "") =>
        (await client.fetch(S3_URL + path, { method: "PUT", body })).ok;
      await eventually("S3 has a bucket", () => put(""), 90_000);
      // Warm up the bucket. The first write creates its volumes, and meanwhile other writes fail or block for
      // about 13 s.
      for (const key of ["/first", "/second", "/third"]) await eventually("S3 stores", () => put(key, "."));
      return { ...server.variables, S3_URL };
    },
    async stop() {
      child.kill("SIGKILL");
      await ended;
      for (const [nth, part] of PARTS.entries())
        await rm(`/tmp/seaweedfs-${part}-grpc-${port + 2 * nth + 1}.sock`, { force: true });
      await rm(directory, { recursive: true, force: true });
    },
  };
  await server.addBucket("troika");
  return server;
}

import { describe, expect, it } from "vitest";
import { ConfigurationError, parseConfiguration, replicaNames } from "../../src/config/configuration.ts";

function sentence(env: Record<string, unknown>): string {
  try {
    parseConfiguration(env);
  } catch (error) {
    expect(error).toBeInstanceOf(ConfigurationError);
    return (error as ConfigurationError).message;
  }
  throw new Error(`accepted: ${JSON.stringify(env)}`);
}

describe("configuration", () => {
  it("defaults to the balanced profile when nothing is set", () => {
    expect(parseConfiguration({})).toMatchObject({
      cluster_id: "troika",
      replicas: 3,
      location_hints: [],
      profile: "balanced",
      heartbeat_ms: 75,
      leader_stickiness_ms: 300,
      election_ms: [300, 400],
      partition_detection_ms: 3000,
      recovery_retry_ms: 500,
      checkpoint_entries: 500,
      max_log_entries: 10_000,
      log_tail_entries: 1000,
      max_batch_entries: 300,
      snapshot_timeout_ms: 10_000,
      lease_ms: 30_000,
      max_attempts: 4,
      max_backlog: 100_000,
      max_backlog_bytes: 2_000_000_000,
      input_retention: "until-proved",
      retention_ms: 604_800_000,
      operation_ttl_ms: 604_800_000,
      faults: false,
      bench: false,
    });
    expect(parseConfiguration({})).not.toHaveProperty("tokens");
    expect(parseConfiguration({})).not.toHaveProperty("event_retention");
  });

  it("uses fast elections and text logs in a local cluster, overriding the deployment's settings", () => {
    const deployed = { PROFILE: "cloudflare", LOG_FORMAT: "json" };
    expect(parseConfiguration(deployed)).toMatchObject({ heartbeat_ms: 250, log_format: "json" });
    expect(parseConfiguration({ ...deployed, LOCAL_PORT_BASE: "8090" })).toMatchObject({
      heartbeat_ms: 75,
      log_format: "text",
    });
  });

  it("applies a profile's values, and lets an explicit setting override them", () => {
    expect(parseConfiguration({ PROFILE: "latency" })).toMatchObject({
      partition_detection_ms: 1000,
      recovery_retry_ms: 100,
      checkpoint_entries: 300,
      max_log_entries: 2000,
    });
    expect(parseConfiguration({ PROFILE: "throughput", CHECKPOINT_ENTRIES: "7000" })).toMatchObject({
      partition_detection_ms: 5000,
      recovery_retry_ms: 1000,
      checkpoint_entries: 7000,
      max_log_entries: 20_000,
    });
  });

  it("accepts every profile without further settings", () => {
    for (const PROFILE of ["latency", "balanced", "throughput", "geo", "cloudflare"]) {
      expect(parseConfiguration({ PROFILE }).profile).toBe(PROFILE);
    }
  });

  it("treats an empty setting as unset and ignores unrelated environment entries", () => {
    expect(parseConfiguration({ PROFILE: "", FAULTS: "", REPLICA: { get() {} }, PATH: "/bin" })).toEqual(
      parseConfiguration({}),
    );
  });

  it("numbers the initial replicas from 1 to REPLICAS", () => {
    expect(replicaNames(parseConfiguration({ REPLICAS: "5" }))).toEqual([
      "coordinator-1",
      "coordinator-2",
      "coordinator-3",
      "coordinator-4",
      "coordinator-5",
    ]);
  });

  it("reads tokens, hints, sizes and the local port", () => {
    const sha256 = "AB".repeat(32);
    const configuration = parseConfiguration({
      TROIKA_TOKENS: JSON.stringify([{ name: "ci", role: "submitter", sha256 }]),
      LOCATION_HINTS: "weur, eeur,wnam",
      MAX_BACKLOG_BYTES: "16 MiB",
      LOCAL_PORT_BASE: "8090",
    });
    expect(configuration.tokens).toEqual([{ name: "ci", role: "submitter", sha256: sha256.toLowerCase() }]);
    expect(configuration.location_hints).toEqual(["weur", "eeur", "wnam"]);
    expect(configuration.max_backlog_bytes).toBe(16 * 1_048_576);
    expect(parseConfiguration({ STORAGE_MB: "400" }).max_backlog_bytes).toBe(80_000_000);
    expect(configuration.local_port_base).toBe(8090);
  });

  it("caches the parsed configuration per environment object", () => {
    const env = { REPLICAS: "1" };
    expect(parseConfiguration(env)).toBe(parseConfiguration(env));
  });

  it.each([
    [{ REPLICAS: "4" }, 'REPLICAS is "4", but it must be 1, 3, 5 or 7.'],
    [{ FAULTS: "yes" }, 'FAULTS is "yes", but it must be one of on, off.'],
    [
      { PROFILE: "fast" },
      'PROFILE is "fast", but it must be one of latency, balanced, throughput, geo, cloudflare.',
    ],
    [
      { HEARTBEAT_MS: "75ms" },
      'HEARTBEAT_MS is "75ms", but it must be a whole number of milliseconds from 5 to 60000.',
    ],
    [{ HEARTBEAT_MS: "300" }, 'HEARTBEAT_MS is "300", but it must be less than LEADER_STICKINESS_MS (300).'],
    [
      { ELECTION_MS: "600-300" },
      'ELECTION_MS is "600-300", but it must be a range in milliseconds with the smaller number first, like 300-450.',
    ],
    [
      { LEADER_STICKINESS_MS: "500" },
      'ELECTION_MS is "300-400", but it must be a range that begins at LEADER_STICKINESS_MS (500) or above.',
    ],
    [
      { LOCATION_HINTS: "weur" },
      'LOCATION_HINTS is "weur", but it must be empty, or a list of 3 hints, one for each replica (REPLICAS is 3).',
    ],
    [
      { MAX_LOG_ENTRIES: "500" },
      'MAX_LOG_ENTRIES is "500", but it must be more than CHECKPOINT_ENTRIES (500).',
    ],
    [
      { LOG_TAIL_ENTRIES: "1001" },
      'LOG_TAIL_ENTRIES is "1001", but it must be a whole number of entries from 0 to 1000.',
    ],
    [
      { CLUSTER_ID: "a/b" },
      'CLUSTER_ID is "a/b", but it must be 1 to 64 letters, digits, dashes or underscores.',
    ],
  ])("rejects %j with a one-sentence message", (env, text) => {
    expect(sentence(env)).toBe(text);
  });

  it("keeps an invalid secret out of the error message", () => {
    const text = sentence({ TROIKA_TOKENS: '[{"name":"x","role":"root","sha256":"hush"}]' });
    expect(text).toContain("TROIKA_TOKENS");
    expect(text).not.toContain("hush");
  });
});

it.each([
  ["https://my-bucket.s3.eu-west-1.amazonaws.com", undefined, "eu-west-1"],
  ["https://s3.dualstack.us-gov-west-1.amazonaws.com/my-bucket", undefined, "us-gov-west-1"],
  ["https://s3.us-west-004.backblazeb2.com/my-bucket", undefined, "us-west-004"],
  ["https://my-bucket.s3.amazonaws.com", undefined, "us-east-1"],
  ["https://s3.my-store.example.com/my-bucket", undefined, "us-east-1"],
  ["https://my-bucket.s3.eu-west-1.amazonaws.com", "other", "other"],
])("given S3_URL %s and S3_REGION %s, the signing region is %s", (S3_URL, S3_REGION, region) => {
  const keys = { S3_ACCESS_KEY_ID: "id", S3_SECRET_ACCESS_KEY: "key" };
  expect(parseConfiguration({ S3_URL, S3_REGION, ...keys }).file_store).toMatchObject({ s3: { region } });
});

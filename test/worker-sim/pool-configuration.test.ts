/**
 * Tests how a pool reads its settings from the environment. An invalid value must produce an error that
 * states the variable, its value and what is allowed.
 */

import { expect, test } from "vitest";
import { usableCores } from "../../process/cgroup.ts";
import { UsageProblem } from "../../process/problem.ts";
import { identifier } from "../../src/api/fields.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";

test("the defaults are the local router, a unique name and one thread per core", () => {
  const { worker_id, ...rest } = readPoolConfiguration({ MEMORY_GB: "1000" });
  expect(rest).toEqual({
    urls: ["http://localhost:8080"],
    threads: usableCores(),
    memory_gb: 1_000,
  });
  expect(identifier.safeParse(worker_id).success).toBe(true);
  expect(readPoolConfiguration({}).worker_id).not.toBe(worker_id);
});

test("every variable is read", () => {
  const env = {
    TROIKA_URL: "http://localhost:8090, https://troika.example",
    TROIKA_TOKEN: "secret",
    WORKER_ID: "pool-1",
    CONCURRENCY: "3",
    PREFETCH: "0",
    DRAIN_MS: "500",
    IDLE_EXIT_MS: "60000",
    CIRCUITS: "range, preimage,range",
    METRICS_PORT: "9090",
    METRICS_HOST: "127.0.0.1",
  };
  expect(readPoolConfiguration(env)).toEqual({
    urls: ["http://localhost:8090", "https://troika.example"],
    token: "secret",
    worker_id: "pool-1",
    threads: 3,
    prefetch: 0,
    drain_ms: 500,
    idle_exit_ms: 60_000,
    circuits: ["range", "preimage"],
    metrics_port: 9090,
    metrics_host: "127.0.0.1",
  });
});

test("MASTER_URL is an alias of TROIKA_URL, which takes precedence", () => {
  expect(readPoolConfiguration({ MASTER_URL: "https://a" }).urls).toEqual(["https://a"]);
  expect(readPoolConfiguration({ MASTER_URL: "https://a", TROIKA_URL: "https://b" }).urls).toEqual([
    "https://b",
  ]);
});

test.each([
  [{ TROIKA_URL: "localhost:8080" }, "Did you mean http://localhost:8080?"],
  [{ MASTER_URL: "," }, 'MASTER_URL is ",", but it must be one or more addresses'],
  [{ CONCURRENCY: "0" }, 'CONCURRENCY is "0", but it must be a whole number from 1 to 256.'],
  [{ CONCURRENCY: "two" }, 'CONCURRENCY is "two", but'],
  [{ LABELS: "large" }, "it must look like size=large,gpu=a100"],
  [{ LABELS: "size=large gpu=a100" }, "it must look like size=large,gpu=a100"],
  [{ LABELS: "size=large,size=small" }, "size appears twice"],
  [{ MAX_PROOFS: "0" }, "a whole number from 1 to"],
  [{ MEMORY_GB: "8G" }, "a number above 0"],
  [{ IDLE_EXIT_MS: "300" }, 'IDLE_EXIT_MS is "300", but it must be a whole number from 1000 to'],
  [{ DRAIN_MS: "-1" }, 'DRAIN_MS is "-1", but it must be a whole number from 0 to'],
  [{ CIRCUITS: "range,a b" }, `CIRCUITS is "range,a b", but "a b" isn't a valid`],
  [{ WORKER_ID: "a b" }, 'WORKER_ID is "a b", but it must be 1 to 128 letters'],
])("rejects %j", (env, sentence) => {
  expect(() => readPoolConfiguration(env)).toThrow(UsageProblem);
  expect(() => readPoolConfiguration(env)).toThrow(sentence);
});

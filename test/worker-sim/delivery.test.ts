/** Tests when the pool keeps retrying a result that the cluster hasn't accepted yet. */
import { expect, test } from "vitest";
import { ClientError } from "../../src/client/index.ts";
import { retryUntilFinal } from "../../worker-sim/pool/delivery/delivery.ts";

const { signal } = new AbortController();

function failing(code: ClientError["code"], retryable: boolean): ClientError {
  return new ClientError({ code, status: 503, message: `it is ${code}`, retryable });
}

test("finished proofs are delivered when an outage is over", async () => {
  const outage = [failing("no-leader", true)];
  const logged: string[] = [];
  const log = (message: string) => void logged.push(message);
  const response = await retryUntilFinal("a completion", log, signal, async () => {
    const error = outage.shift();
    if (error !== undefined) throw error;
    return "accepted";
  });
  expect([response, logged]).toEqual(["accepted", ["a completion hasn't been acknowledged yet"]]);
});

test.each(["lease-superseded", "proof-invalid"] as const)("%s is final and not retried", async (code) => {
  let attempts = 0;
  const delivered = retryUntilFinal(
    "a completion",
    () => undefined,
    signal,
    async () => {
      if (attempts++ > 0) throw new Error("it was retried");
      throw failing(code, false);
    },
  );
  await expect(delivered).rejects.toMatchObject({ code });
  expect(attempts).toBe(1);
});

/**
 * Tests a host that is restored from a disk image taken before the cluster grew. It has the same cluster
 * identity as the other hosts, but an outdated membership.
 */
import { rmSync } from "node:fs";
import { test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { buildForOperator, ONE, Operator, TWO } from "./operator.ts";

test("a host restored from an old disk image receives no forwarded tasks, and fails --check", async (context) => {
  const worker = await buildForOperator();
  context.onTestFinished(() => rmSync(worker.directory, { recursive: true }));
  const operator = await Operator.found(context, worker, [ONE]);
  await operator.stop(ONE);
  const useImage = operator.save(operator.path(ONE));
  await operator.start(ONE);
  await operator.grow([ONE], [TWO]);
  await operator.cluster([TWO], "remove", ONE);
  await operator.stop(ONE, TWO);
  useImage(ONE);
  await operator.start(ONE, TWO);
  await operator.expectWhole([TWO]);
  await operator.submit(ONE);
  // Address the outdated replica by name. Otherwise the router might find the real leader first and never
  // contact that replica.
  const named = createClient({
    url: `${operator.url(TWO)}/replicas/${ONE}`,
    token: operator.token,
    retry_for_ms: 0,
  });
  const submitted = named.tasks.submit("preimage", { preimage: ["1", "2"] });
  operator.accepted.push(
    ...(await submitted.then(
      ({ task_id }) => [task_id],
      () => [],
    )),
  );
  await operator.expectStored([TWO]);
  // The outdated host must reject forwarded requests itself, because routers from earlier releases forward
  // them without checking membership.
  const status = () => operator.text(TWO, `/replicas/${ONE}/status`);
  await context.expect.poll(status, { timeout: 30_000 }).toContain("its storage may be an old copy");
  await context.expect(operator.cluster([ONE, TWO], "--check")).rejects.toThrow("different members");
});

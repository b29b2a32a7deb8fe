/** Tests the documented procedure for shrinking an installed three-host cluster to a single server. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { readCredentials } from "../../cli/tokens/credentials.ts";
import { hasS3, startS3 } from "../support/s3.ts";
import { InstalledHosts } from "./installed-hosts.ts";
import { buildForOperator, ONE, Operator, THREE, TWO } from "./operator.ts";

test("a three-host cluster passes --check after being shrunk to one host as documented", {
  timeout: 300_000,
}, async (context) => {
  context.skip(!hasS3(), "SeaweedFS is not installed");
  const [worker, s3] = await Promise.all([buildForOperator(), startS3()]);
  context.onTestFinished(async () => {
    rmSync(worker.directory, { recursive: true });
    await s3.stop();
  });
  const operator = await Operator.create(context, worker);
  const hosts = new InstalledHosts(operator, context);
  await hosts.installFirst(s3.variables);
  for (const name of [TWO, THREE]) await hosts.accept(await hosts.invite(ONE, name), hosts.newMachine());
  const last = hosts.machine(THREE);
  operator.token = readCredentials(last.paths.admin).token;
  operator.accepted.push(await operator.submit(THREE));
  for (const name of [TWO, ONE]) {
    await operator.cluster([THREE], "remove", name);
    await hosts.lose(name);
  }
  await context.expect(operator.cluster([THREE], "--check")).rejects.toThrow("#shrink-to-one-host");

  for (const name of [ONE, TWO]) rmSync(join(last.paths.hosts, name), { recursive: true });
  await hosts.install(last);
  operator.token = readCredentials(last.paths.admin).token;
  await operator.expectWhole([THREE]);
});

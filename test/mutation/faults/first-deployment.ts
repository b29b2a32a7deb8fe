/** Faults that let a Cloudflare deployment damage an existing cluster. */
import { type Mutation, test } from "../mutation.ts";

const GUARDS = "test/cli/first-deployment-guards.system.test.ts";

export const firstDeployment: readonly Mutation[] = [
  {
    id: "api-error-means-no-script",
    fault: "an error of Cloudflare's API starts a first deployment",
    file: "cli/deploy/deployed.ts",
    before: '!isFound && NO_SCRIPT.test(stderr ?? "")',
    after: "!isFound",
    killer: test(GUARDS, "an API error isn't mistaken for a missing script"),
  },
  {
    id: "first-deployment-over-cluster",
    fault: "a second checkout deploys over a running cluster as if it were new",
    file: "cli/deploy/first-deployment.ts",
    before: "vars.DEPLOYMENT !== idOf(token)",
    after: "false",
    killer: test(GUARDS, "a running cluster's tokens are never replaced with a new operator token"),
  },
  {
    id: "bucket-shared",
    fault: "a rehearsal and production delete each other's files",
    file: "cli/deploy/bucket.ts",
    before: "owner !== undefined && owner !== stemOf(script)",
    after: "false",
    killer: test(GUARDS, "a Worker is never bound to a bucket that was created for another Worker"),
  },
];

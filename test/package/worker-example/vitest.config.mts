/** Runs the seeded test of `examples/worker`. package.test.ts copies this directory into the example as `seeded`. */
import { cloudflareTest, readD1Migrations } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";

export default defineConfig({
  plugins: [
    cloudflareTest(async ({ inject }) => ({
      wrangler: { configPath: "wrangler.toml" },
      miniflare: {
        bindings: {
          MIGRATIONS: await readD1Migrations("migrations"),
          SEED: Number(process.env.SEED ?? 1),
          ...inject("bindings"),
        },
        // The test replaces this binding, because a restore moves the cluster to a new address.
        serviceBindings: { TROIKA: () => Response.error() },
      },
    })),
  ],
  test: { include: ["seeded/interleaving.ts"], globalSetup: "seeded/clusters.mts", testTimeout: 500_000 },
});

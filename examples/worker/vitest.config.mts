import { cloudflareTest, readD1Migrations } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";
import { PUBLIC_INPUTS } from "./test/circuit.mts";

export default defineConfig({
  plugins: [
    cloudflareTest(async ({ inject }) => ({
      wrangler: { configPath: "wrangler.toml" },
      miniflare: {
        bindings: {
          MIGRATIONS: await readD1Migrations("migrations"),
          // The tests use the circuit that test/circuit.mts describes, whatever wrangler.toml says.
          CIRCUIT: "current",
          PUBLIC_INPUTS,
          POOL_KEY: inject("poolKey"),
          ORDER_SECRET: "a secret that only these tests use",
          TROIKA_LOCAL_URL: "http://localhost",
        },
        // Connect the service binding to the cluster that test/cluster.mts has started.
        serviceBindings: { TROIKA: { external: { address: new URL(inject("troikaUrl")).host, http: {} } } },
      },
    })),
  ],
  test: {
    globalSetup: "test/cluster.mts",
    testTimeout: 120_000,
    expect: { poll: { timeout: 90_000, interval: 200 } },
  },
});

/** Runs a single module as a standalone Worker on workerd, on a free loopback port. */
import { Log, LogLevel, Miniflare, type MiniflareOptions } from "miniflare";

type Config = Extract<MiniflareOptions, { readonly workers: unknown }>["workers"][number]["config"];

/**
 * Starts a Worker from the source code in `contents`.
 *
 * @param more Extra configuration, such as bindings and exported classes.
 */
export function oneWorker(name: string, contents: string, more: Partial<Config> = {}): Miniflare {
  return new Miniflare({
    host: "127.0.0.1",
    port: 0,
    log: new Log(LogLevel.NONE),
    logRequests: false,
    telemetry: { enabled: false },
    workers: [
      {
        config: {
          name,
          compatibilityDate: "2026-11-01",
          manifest: {
            mainModule: "worker.js",
            modulesRoot: "/",
            modules: { "worker.js": { type: "esm", contents } },
          },
          ...more,
        },
      },
    ],
  });
}

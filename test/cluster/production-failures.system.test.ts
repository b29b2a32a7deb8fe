/** Reruns failures.test.ts with Cloudflare's production behavior simulated. */
import { vi } from "vitest";

vi.stubEnv("PRODUCTION", JSON.stringify({ round_trip_ms: 20, write_ms: 30 }));
await import("./failures.test.ts");

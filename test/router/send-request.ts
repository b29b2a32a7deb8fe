/** Sends one request through the full router to scripted replicas, and returns the status and JSON body. */
import { type RouterOptions, route } from "../../src/router/router.ts";
import type { FakeGroup } from "./fake-group.ts";

export async function sendRequest(
  fake: FakeGroup,
  path: string,
  init: RequestInit = {},
  env: RouterOptions["env"] = {},
): Promise<{ readonly status: number; readonly body: Record<string, unknown> }> {
  const request = new Request(new URL(path, "http://localhost"), init);
  const response = await route(request, {
    env,
    pages: { viewer: "", dashboard: {} },
    transport: () => fake.group.transport,
  });
  return { status: response.status, body: (await response.json()) as Record<string, unknown> };
}

/** Tests how much of a request body the router reads when the response doesn't depend on it. */
import { expect, it } from "vitest";
import { fakeGroup } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

const TOKENS = JSON.stringify([{ name: "o", role: "operator", sha256: "0".repeat(64) }]);
const MIB = 1_048_576;

it("without a token, the router reads 1 MiB of a large body, cancels the rest and returns 401", async () => {
  const piece = new Uint8Array(65_536);
  let sent = 0;
  let cancelled = false;
  const body = new ReadableStream<Uint8Array>({
    pull(controller) {
      if (sent >= 95 * MIB) controller.close();
      else controller.enqueue(piece);
      sent += piece.byteLength;
    },
    cancel() {
      cancelled = true;
    },
  });
  const init = { method: "POST", body, duplex: "half" } as RequestInit;
  const { status } = await sendRequest(fakeGroup(), "/api/v1/cluster/import", init, {
    TROIKA_TOKENS: TOKENS,
  });
  expect([status, cancelled]).toEqual([401, true]);
  expect(sent).toBeLessThan(2 * MIB);
});

it("without authentication, the router reads a rejected upload to the end so that the client receives the error", async () => {
  let left = 8;
  const body = new ReadableStream<Uint8Array>({
    pull: (controller) => (left-- > 0 ? controller.enqueue(new Uint8Array(MIB)) : controller.close()),
  });
  const init = { method: "PUT", body, duplex: "half" } as RequestInit;
  expect((await sendRequest(fakeGroup(), "/api/v1/files/none/parts/0", init)).status).toBeGreaterThan(400);
  expect(left).toBe(-1);
});

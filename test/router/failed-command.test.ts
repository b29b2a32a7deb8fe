/** Tests the response to a command that the state machine failed to apply. */
import { expect, test } from "vitest";
import { createStateMachine } from "../../src/state-machine/index.ts";
import { createMemoryRecords } from "../support/memory-records.ts";
import { fakeGroup } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

test.each([
  ["PUT", "/api/v1/operations/o", { type: "note", payload: 1 }],
  ["POST", "/events", { event: { Critical: { Note: {} } } }],
])("%s %s returns 500 with the log index of the failed entry", async (method, path, body) => {
  const fake = fakeGroup("coordinator-1");
  const place = { index: 77, term: 1, time: 1 };
  const skipped = createStateMachine({ records: createMemoryRecords() }).skip(place);
  fake.behave("coordinator-1", () => ({ type: "applied", ...place, ...skipped }));
  const answered = await sendRequest(fake, path, { method, body: JSON.stringify(body) });
  expect(answered).toMatchObject({
    status: 500,
    body: { code: "command-failed", log_index: 77, retryable: false },
  });
  expect(answered.body.detail).toContain("log entry 77");
});

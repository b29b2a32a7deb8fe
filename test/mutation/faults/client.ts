/** Faults in the client library. */
import { type Mutation, test } from "../mutation.ts";

export const client: readonly Mutation[] = [
  {
    id: "event-without-key",
    fault: "an event whose answer was lost is in the log twice",
    file: "src/client/create.ts",
    before: 'append: (event, options) => create("/events", { event }, "log_index", options),',
    after: 'append: async (event, options) => json(await post("/events", { event }, "log_index", options)),',
    killer: test(
      "test/client/client.test.ts",
      "retries %s with the same idempotency key if the response was lost",
    ),
  },
  {
    id: "cut-event-counts",
    fault: "a reader of the event stream never sees an event during which the connection ended",
    file: "src/client/server-sent-events.ts",
    before: "      if (part.done) return;\n",
    after:
      "      if (part.done) {\n        if (event.id !== undefined) yield event;\n        return;\n      }\n",
    killer: test(
      "test/client/events.test.ts",
      "requests an event again if the connection was closed in the middle of it",
    ),
  },
  {
    id: "next-address-unused",
    fault: "a client fails although another address would answer",
    file: "src/client/channel.ts",
    before: "const index = (first + i) % urls.length;",
    after: "const index = first % urls.length;",
    killer: test(
      "test/client/client.test.ts",
      "switches to the next address when a connection is refused or a replica is stopped",
    ),
  },
  {
    id: "definite-error-repeated",
    fault: "a proof that was refused is sent again",
    file: "src/client/channel.ts",
    before: "if (!result.retryable || isUntrusted(result.cause)",
    after: "if ((!result.retryable && failures > 0) || isUntrusted(result.cause)",
    killer: test("test/client/client.test.ts", "throws a non-retryable %i %s immediately"),
  },
  {
    id: "hurries-overloaded",
    fault: "clients retry an overloaded leader sooner than it asked them to",
    file: "src/client/errors.ts",
    before: '["overloaded", "rate-limited",',
    after: '["rate-limited",',
    killer: test("test/client/client.test.ts", "waits for as long as an overloaded leader asks it to"),
  },
  {
    id: "token-left-out",
    fault: "a client with a token is refused as if it had none",
    file: "src/client/channel.ts",
    before: "authorization: `Bearer ",
    after: "authorization: `Token ",
    killer: test("test/client/client.test.ts", "sends its token with every call"),
  },
  {
    id: "cut-answer",
    fault: "a task was submitted, and the client reports an unexpected answer",
    file: "src/client/responses.ts",
    before: "parseContent(await response.text())",
    after: 'parseContent(await response.text().catch(() => ""))',
    killer: test("test/client/client.test.ts", "retries a call whose response was truncated"),
  },
  {
    id: "plain-http-silent",
    fault: "a token goes over the network in plain text without a warning",
    file: "src/client/channel.ts",
    before: "if (options.token !== undefined) warnOfPlainHttp(urls);",
    after: 'if (options.token === "") warnOfPlainHttp(urls);',
    killer: test("test/client/client.test.ts", "warns once per address about sending its token unencrypted"),
  },
  {
    id: "new-key-for-repeat",
    fault: "a task is submitted twice if the response is lost",
    file: "src/client/create.ts",
    before: "const key = options.idempotency_key ?? crypto.randomUUID();",
    after: "const key = options.idempotency_key ?? { toString: () => crypto.randomUUID() };",
    killer: test(
      "test/client/client.test.ts",
      "retries a submission with the same idempotency key until it succeeds",
    ),
  },
  {
    id: "stream-begins-anew",
    fault: "a stream that was cut shows every event again",
    file: "src/client/event-stream.ts",
    before: "after = id ?? after;",
    after: "after = after ?? id;",
    killer: test(
      "test/client/events.test.ts",
      "resumes from the last ID, even before the first event, and yields each event once",
    ),
  },
  {
    id: "dead-stream",
    fault: "a reader waits for ever on a connection that is dead",
    file: "src/client/server-sent-events.ts",
    before: "await withIdleTimeout(idleMs, reader.read());",
    after: "await reader.read();",
    killer: test("test/client/events.test.ts", "ends with an error if not even a heartbeat arrives"),
  },
  {
    id: "operation-missed",
    fault: "an executor of operations misses those whose events were deleted",
    file: "src/client/committed-operations.ts",
    before: "yield* items.map(committedFields);",
    after: "",
    killer: test(
      "test/client/events.test.ts",
      "fetches compacted operations from the list endpoint, without gaps or duplicates",
    ),
  },
  {
    id: "operation-carried-out-twice",
    fault: "an operation is executed twice after a disconnect",
    file: "src/client/committed-operations.ts",
    before: "if (body === undefined || body.log_index <= this.#position) continue;",
    after: "if (body === undefined) continue;",
    killer: test(
      "test/client/events.test.ts",
      "fetches compacted operations from the list endpoint, without gaps or duplicates",
    ),
  },
  {
    id: "pending-taken-for-done",
    fault: "an operation is reported as done before it is committed",
    file: "src/client/operations.ts",
    before: "if (reply.committed || wait !== undefined || Date.now() >= deadline) return reply;",
    after: 'if (reply.operation_id !== "") return reply;',
    killer: test("test/client/events.test.ts", "is retried with the same ID until it is committed"),
  },
];

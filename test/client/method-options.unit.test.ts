/** Walks every method and entry point of the client, and passes it something that it doesn't understand. */
import { describe, expect, test, vi } from "vitest";
import * as main from "../../src/client/index.ts";
import * as sealed from "../../src/client/sealed.ts";

type Method = (...given: unknown[]) => unknown;

const fetch = vi.fn(async (_url: unknown, _request?: unknown) =>
  Response.json({ items: [], leases: [], request_id: "r" }),
);
const client = main.createClient({ url: "http://localhost", fetch });
const { tasks, events, operations, circuits, files, workers } = client;
const { recipient, identity } = await sealed.newIdentity();
const identities = await sealed.parseIdentities(identity);

function methodsOf(group: object, prefix = ""): (readonly [name: string, Method])[] {
  return Object.entries(group).flatMap(([name, member]) =>
    typeof member === "function" ? [[prefix + name, member] as const] : methodsOf(member, `${name}.`),
  );
}

/** Starts a call. A generator fails in its first step, and anything else must return a promise. */
function start(result: unknown): unknown {
  return Symbol.asyncIterator in Object(result) ? (result as AsyncGenerator).next() : result;
}

async function expectRefusal(call: () => unknown, message: string | RegExp): Promise<void> {
  fetch.mockClear();
  const refused = start(call());
  await expect(refused).rejects.toMatchObject({ code: "invalid-request", status: 0, retryable: false });
  await expect(refused).rejects.toThrow(message);
  expect(fetch).not.toHaveBeenCalled();
}

/** `hints` has no options, and `complete` must never lose a proof. */
const LENIENT = ["workers.hints", "workers.complete"];
const METHODS = methodsOf(client).filter(([name]) => !LENIENT.includes(name));
const UNKNOWN = { colour: "secret" };

describe("an unknown option", () => {
  test.for(METHODS)("fails %s", async ([name, method]) => {
    // No method has more than two arguments before its options, so one of these lists has the right length.
    const messages: string[] = [];
    for (const before of [[], ["a"], ["a", "b"]]) {
      const failure = await Promise.resolve(start(method(...before, UNKNOWN, "surplus"))).catch(String);
      messages.push(String(failure));
    }
    const position = messages.findIndex((message) => message.includes(`${name} has no option "colour"`));
    expect(position, messages.join("\n")).toBeGreaterThanOrEqual(0);
    const before = ["a", "b"].slice(0, position);
    await expectRefusal(() => method(...before, { colour: null }), /"colour".*retry_for_ms/);
    await expectRefusal(() => method(...before, 5_000), "must be an object");
    await expectRefusal(() => method(...before, new Map([["tag", "ann"]])), "must be an object");
    await expectRefusal(() => method(...before, {}, {}), "too many arguments");
    await expectRefusal(() => method(...before, { retry_for_ms: "1m" }), "retry_for_ms must be");
    expect(messages.join()).not.toContain("secret");
  });

  test("fails a generator in its loop, and isn't a rejected promise", async () => {
    const loop = async () => {
      for await (const task of tasks.listAll({ tags: "ann" } as never)) expect.unreachable(task.task_id);
    };
    await expect(loop()).rejects.toThrow('has no option "tags"');
  });

  test("isn't found in an AbortController, which stands in for its signal", async () => {
    const controller = new AbortController();
    await expect(tasks.list(controller)).resolves.toMatchObject({ items: [] });
  });

  test("that belongs in the body says so", async () => {
    const misplaced = { after: { a: "id" } } as never;
    await expectRefusal(() => tasks.submit("c", { input: {} }, misplaced), "the preceding argument");
  });

  const file = { size: 1, slice: () => expect.unreachable() };
  const ENTRY_POINTS: Readonly<Record<string, (unknown: object) => unknown>> = {
    createClient: async (unknown) => main.createClient({ url: "http://localhost", ...unknown }),
    seal: (unknown) => sealed.seal("c", {}, { recipient, ...unknown }),
    sealFile: (unknown) => sealed.sealFile(file, unknown),
    downloadResult: (unknown) => sealed.downloadResult(client, "f", "path", { identities, ...unknown }),
    readResult: (unknown) => sealed.readResult(client, "f", { identities, ...unknown }),
  };
  const WITHOUT_OPTIONS = [
    ...["ClientError", "ExactNumber", "parseExactJson", "writeExactJson"],
    ...["fingerprint", "newIdentity", "parseIdentities"],
  ];

  test.for(Object.keys({ ...main, ...sealed }).filter((name) => !WITHOUT_OPTIONS.includes(name)))(
    "fails %s",
    (name) => expectRefusal(() => ENTRY_POINTS[name]?.(UNKNOWN), `${name} has no option "colour"`),
  );

  test("fails a sealed file's upload", async () => {
    const sealedFile = await sealed.sealFile(Uint8Array.of(1));
    await expectRefusal(() => sealedFile.upload(client, UNKNOWN as never), 'no option "colour"');
    await sealedFile.close();
  });
});

describe("undefined", () => {
  const none = undefined as never;

  test.for(["name", "tag"])("as a list's %s doesn't select every task", async (name) => {
    for (const value of [undefined, null]) {
      await expectRefusal(() => tasks.list({ [name]: value }), `${name} is ${value}`);
      await expectRefusal(() => tasks.listAll({ [name]: value }), `${name} is ${value}`);
    }
  });

  test("as a condition doesn't widen a bulk action", () =>
    expectRefusal(
      () => tasks.bulk({ action: "delete", filter: { status: "completed", tag: undefined } }),
      "filter.tag is undefined",
    ));

  test.for(["expect", "after", "requires", "files"])("as an entry of %s isn't dropped", async (option) => {
    const task = { input: {}, [option]: { left: "a", right: undefined } };
    await expectRefusal(() => tasks.submit("c", task), `${option}.right is undefined`);
    await expectRefusal(() => tasks.batch([{ circuit: "c", ...task }]), `items[0].${option}.right is`);
    if (option === "expect" || option === "requires")
      await expectRefusal(() => sealed.seal("c", task, { recipient }), `${option}.right is undefined`);
  });

  test("inside an expected value isn't dropped", () =>
    expectRefusal(() => tasks.submit("c", { expect: { a: { b: undefined } } }), "expect.a.b is undefined"));

  test.for([[[1, undefined]], [new Array(2).fill(1, 0, 1)], [[1, () => 2]]])(
    "as an item of %o doesn't become null",
    async ([a]) => {
      await expectRefusal(() => tasks.submit("c", { input: { a } }), "input.a[1] is");
      await expectRefusal(() => sealed.seal("c", { input: { a } }, { recipient }), "input.a[1] is");
      await expectRefusal(() => events.append({ Critical: { Paid: { a } } }), "Paid.a[1] is");
      await expectRefusal(() => operations.put("id", { type: "t", payload: a }), "payload[1] is");
    },
  );

  test("as an item of a batch fails the call", async () => {
    await expectRefusal(() => tasks.batch([none]), "items[0] is undefined");
    await expectRefusal(() => operations.batch([none]), "items[0] is undefined");
  });

  test.for([undefined, null, Number.NaN, { task_id: "t" }])("or %o isn't an ID", async (given) => {
    const id = given as never;
    for (const call of [
      () => operations.put(id, { type: "t", payload: 1 }),
      () => operations.get(id),
      () => tasks.get(id),
      () => tasks.wait(id),
      () => tasks.delete(id),
      () => tasks.submit(id, { input: {} }),
      () => circuits.put(id, { system: "external" }),
      () => files.read(id),
      () => files.release(id),
      () => client.tokens.revoke(id),
    ])
      await expectRefusal(call, "an ID or name");
  });

  test("is accepted as a whole option, inside an input, and in a completion", async () => {
    fetch.mockClear();
    const file = { file_id: "f", extension: undefined };
    await tasks.submit("c", { input: { files: { a: undefined } }, expect: undefined, files: { file } }, none);
    await tasks.list({ cursor: undefined, status: undefined });
    await workers.complete("lease", { worker_id: "w", proof: { a: [undefined] } }, UNKNOWN as never);
    expect(fetch).toHaveBeenCalledTimes(3);
  });
});

test.for([[["a", "b"]], [{ id: "a" }], [null]])(
  "%o isn't sent as the text of a filter",
  async ([circuit]) => {
    await expectRefusal(() => tasks.list({ circuit: circuit as never }), "circuit must be one value");
  },
);

test("a null cursor, null options and an unknown option without a value all say nothing", async () => {
  for (const options of [{ cursor: null }, null, { colour: undefined }] as never[]) {
    fetch.mockClear();
    await tasks.list(options);
    await client.files.list(options);
    await tasks.listAll(options).next();
    expect(
      fetch.mock.calls.map((call: readonly unknown[]) => new URL(String(call[0])).search).join(),
    ).not.toMatch(/cursor|colour/);
    expect(fetch).toHaveBeenCalledTimes(3);
  }
});

test("NaN as a position of operations is named", async () => {
  await expectRefusal(() => client.operations.committed({ after: Number.NaN }), "after is NaN");
  await expectRefusal(() => client.operations.list({ after: Number.NaN }), "after must be a number");
});

test("createClient takes its options as one object", () => {
  const create = main.createClient as Method;
  expect(() => create({ url: "http://localhost" }, { token: "t" })).toThrow("too many arguments");
});

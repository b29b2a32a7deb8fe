/** Tests the client's public TypeScript types. `npm run types:node` checks the type assertions. */
import { expect, expectTypeOf, test } from "vitest";
import { createClient, type Groth16Proof, type PlonkProof } from "../../src/client/index.ts";
import { recorded } from "../circuits/index.ts";
import { respondWith, scriptedServer } from "./scripted-server.ts";

interface Input {
  readonly n: bigint;
}

async function connect(response: object) {
  const { url, seen } = await scriptedServer(respondWith(200, { task_id: "t", items: [], ...response }));
  return { tasks: createClient({ url }).tasks, seen };
}

test("error_code is optional, because older clusters omit it", async () => {
  const { tasks } = await connect({ status: "failed" });
  const task = await tasks.wait("t");
  const [attempt] = (await tasks.attempts("t")).items;
  type Optional = { error_code?: string | undefined };
  expectTypeOf<Pick<typeof task, "error_code">>().toEqualTypeOf<Optional>();
  expectTypeOf<Pick<NonNullable<typeof attempt>, "error_code">>().toEqualTypeOf<Optional>();
  expect(task.error_code).toBeUndefined();
});

test("wrongly typed options and inputs fail to compile, but aren't blocked at runtime", async () => {
  const { tasks, seen } = await connect({});
  // @ts-expect-error
  await tasks.submit("c", { input: {}, priority: "high" });
  // @ts-expect-error
  await tasks.submit("c", { input: {}, tags: "one" });
  // @ts-expect-error
  await tasks.submit<Input>("c", { input: { m: 1n } });
  // @ts-expect-error
  await tasks.batch([{ circuit: "c", input: {}, priority: "high" }]);
  // @ts-expect-error
  await tasks.batch<Input>([{ circuit: "c", input: { n: "1" } }]);
  // @ts-expect-error
  await tasks.submit("c", "text");
  expect(seen).toHaveLength(6);
});

test("the types allow every request body that the cluster might accept", async () => {
  const { tasks, seen } = await connect({});
  const generic = <Body extends object>(body: Body) => tasks.submit("c", body);
  const declared: Input = { n: 1n };
  const calls = [
    generic({}),
    tasks.submit("c", declared),
    tasks.submit("c", {} as object),
    tasks.submit("c", {} as Record<string, unknown>),
    tasks.submit("c", {} as Record<string, string[]>),
    tasks.submit("merkle", { leaves: ["0x1"], delay: 5, name: 7 }),
    tasks.submit("c", { input: null, priority: null, tags: undefined, deadline: new Date() }),
    tasks.submit("c", { priority: 1 as unknown, delay_ms: 1 as string | number, tags: [] as unknown[] }),
    tasks.submit("c", { tags: ["a"] as (string | undefined)[] }),
    tasks.submit<Input>("c", { input: declared, tags: ["a"] as const }),
    tasks.batch<Input>([{ circuit: "c", input: declared, priority: null }]),
    tasks.batch([
      { circuit: "c", input: declared },
      { circuit: "d", input: [1] },
      { circuit: "e", input: "text" },
    ]),
  ];
  await Promise.all(calls);
  expect(seen).toHaveLength(calls.length);
});

test("a completed task has a proof of the given type", async () => {
  const { proof } = recorded("mul");
  const { tasks } = await connect({ status: "completed", proof });
  const task = await tasks.wait<Groth16Proof>("t");
  expect(task.status === "completed" && task.proof.pi_a).toEqual(proof.pi_a);
  if (task.status === "completed") expectTypeOf(task.public_inputs).not.toBeNullable();
  expectTypeOf((await tasks.get<PlonkProof>("t")).proof?.eval_a).toEqualTypeOf<string | undefined>();
});

test("a wrapper or mock without type parameters still compiles", async () => {
  const { tasks } = await connect({ status: "completed" });
  const task = await tasks.get("t");
  const content: unknown = {};
  const ended = tasks.waitMany([]);
  const mock: typeof tasks = {
    ...tasks,
    get: async () => task,
    wait: async () => task,
    proof: async () => content,
    waitMany: () => ended,
  };
  expect(await mock.wait("t")).toBe(task);
});

/**
 * Sends something unknown to every route in the table, so a new route is covered without being named here. The
 * replicas are scripted, and record whether a request reached them.
 */
import { describe, expect, test } from "vitest";
import type { z } from "zod";
import { defOf, unwrapSchema } from "../../src/api/normalize-body.ts";
import { LENIENT_ROUTES } from "../../src/router/request/lenient-routes.ts";
import { isLenient, type Route } from "../../src/router/route.ts";
import { route as handle } from "../../src/router/router.ts";
import { routes } from "../../src/router/routes/index.ts";
import { fakeGroup, NAMES } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

const ID = "019b5f3a-0000-7000-8000-00000000c41d";
const PARAMS: Readonly<Record<string, string>> = { circuit: "merkle", replica: "coordinator-1" };
const VALUE = "a-private-value";

const strict = routes.filter((route) => !isLenient(route));
const bodyOf = (route: Route) => route.documentedBody ?? route.body;
const urlOf = ({ path }: Route): string => path.replace(/:(\w+)/g, (_, name) => PARAMS[name] ?? ID);

function answering() {
  const fake = fakeGroup();
  for (const name of NAMES) {
    fake.behave(name, () => ({ type: "answer", applied_index: 1, result: { items: [] } }));
    fake.observed(name, { term: 1, leader: NAMES[0], leads: name === NAMES[0], ready: name === NAMES[0] });
  }
  return fake;
}

/** Sends a request that must be rejected before it reaches a replica, and returns the error's message. */
async function refusal(method: string, url: string, body?: unknown): Promise<unknown> {
  const fake = answering();
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const reply = await sendRequest(
    fake,
    url,
    { method, ...(body !== undefined && { body: text }) },
    { FAULTS: "on" },
  );
  // A batch reports each item's error separately.
  const [item] = (reply.body.items ?? []) as readonly { problem?: Record<string, unknown> }[];
  const problem = item?.problem ?? reply.body;
  expect(problem).toMatchObject({ status: 400, code: "invalid-request" });
  expect(JSON.stringify(reply.body)).not.toContain(VALUE);
  expect(fake.calls).toEqual([]);
  return problem.detail;
}

/** Returns a value for each object in a schema, with an unknown field in that object. */
function mistakesIn(schema: z.core.$ZodType): readonly unknown[] {
  const def = defOf(unwrapSchema(schema));
  if (def.type === "array") return mistakesIn(def.element).map((item) => [item]);
  if (def.type === "record") return mistakesIn(def.valueType).map((entry) => ({ entry }));
  if (def.type === "union") {
    const { discriminator } = def as Partial<z.core.$ZodDiscriminatedUnionDef>;
    return def.options.flatMap((option) => {
      const [choice] = (discriminator && option._zod.propValues?.[discriminator]) || [];
      return mistakesIn(option).map((value) => ({
        ...(discriminator && { [discriminator]: choice }),
        ...Object(value),
      }));
    });
  }
  if (def.type !== "object") return [];
  const nested = Object.entries(def.shape).flatMap(([name, part]) =>
    mistakesIn(part).map((value) => ({ [name]: value })),
  );
  const isFreeForm = def.catchall !== undefined && defOf(def.catchall).type !== "never";
  return isFreeForm ? nested : [{ colour: VALUE }, ...nested];
}

test("every listed route exists, and all open and prover routes are listed", () => {
  const lenient = routes.filter(isLenient).map(({ operationId }) => operationId);
  expect(lenient.toSorted()).toEqual(Object.keys(LENIENT_ROUTES).toSorted());
  expect(strict.filter(({ access }) => access === "open" || access === "prover")).toEqual([]);
});

describe.for(strict)("$method $path", (route) => {
  const { method, bodyType } = route;
  const url = urlOf(route);
  const body = bodyOf(route);

  test("rejects an unknown parameter, and one with two values", async () => {
    expect(await refusal(method, `${url}?_=1&colour=${VALUE}`)).toMatch(
      /^the query parameter colour is unknown; /,
    );
    for (const name of Object.keys(route.query?.shape ?? {}))
      expect(await refusal(method, `${url}?${name}=1&${name}=${VALUE}`)).toContain(
        `${name} has more than one value`,
      );
  });

  if (method === "GET")
    test("accepts consistency", async () => {
      expect(await refusal(method, `${url}?consistency=strong`)).toMatch(
        /consistency must be|\(and \d more\)/,
      );
    });
  else if (body === undefined)
    test("rejects a body", async () => {
      expect(await refusal(method, url, { colour: VALUE })).toBe(
        "colour is unknown; this route takes no fields",
      );
      for (const text of ["[]", "[1]", "1", '"text"', "dry_run=true"])
        expect(await refusal(method, url, text)).toBe("this route takes no body; remove it");
    });
  else if (bodyType === undefined && !/^submit/.test(route.operationId))
    test("rejects an unknown field at every level", async () => {
      expect(mistakesIn(body)).not.toEqual([]);
      for (const mistake of mistakesIn(body))
        expect(await refusal(method, url, mistake)).toMatch(/colour is unknown; /);
    });
});

// A task's fields depend on its circuit. test/cluster/unknown-fields.test.ts covers registered circuits.
describe("a submission", () => {
  const leaves = ["01"];

  test.for([
    [{ leaves, colour: VALUE }, /^colour is unknown; the fields are leaves, leaf_index, priority/],
    [{ leaves, leafIndex: 0 }, /^leafIndex is unknown; did you mean leaf_index\?/],
    [{ input: { leaves }, require: { gpu: VALUE } }, /^require is unknown; did you mean requires\?/],
    [{ input: { leaves, colour: VALUE } }, /^input.colour is unknown/],
    [{ input: { leaves }, leaf_index: 0 }, /^leaf_index is outside "input"/],
    [{ input: { leaves }, name: 7 }, /^name must be a string/],
    [{ input: { leaves }, name: "n".repeat(101) }, /^name must have at most 100 characters/],
  ] as const)("rejects %j", async ([task, message]) => {
    expect(await refusal("POST", "/api/v1/tasks/merkle", task)).toMatch(message);
    if (!("input" in task)) return;
    const detail = await refusal("POST", "/api/v1/tasks/batch", {
      items: [{ circuit: "merkle", ...task }],
    });
    expect(String(detail).replace("items[0].", "")).toMatch(message);
  });

  test("rejects another circuit in the body", async () => {
    expect(await refusal("POST", "/api/v1/tasks/merkle", { leaves, circuit: "range" })).toContain(
      "does not match",
    );
  });

  test("rejects an option beside the items", async () => {
    const batch = { items: [{ circuit: "merkle", input: { leaves } }], requires: { gpu: VALUE } };
    expect(await refusal("POST", "/api/v1/tasks/batch", batch)).toBe(
      "requires is unknown; put it in each item",
    );
  });
});

const BULK = { action: "delete", filter: { status: "completed" } };

test.for([
  ["POST", "/api/v1/tasks/bulk", { ...BULK, tag: VALUE }, 'tag is unknown; put it inside "filter"'],
  ["POST", "/api/v1/tasks/bulk", { ...BULK, dryRun: true }, "dryRun is unknown; did you mean dry_run?"],
  [
    "POST",
    "/api/v1/tasks/bulk?dry_run=true",
    BULK,
    "the query parameter dry_run is unknown; put it at the top level of the body",
  ],
  [
    "POST",
    "/api/v1/faults/coordinator-1",
    { action: "stop", delay_ms: 5 },
    "action must be degrade to use delay_ms or drop_rate",
  ],
  ["DELETE", "/api/v1/operations?through=1", { dry_run: true }, "dry_run is unknown; put it in the query"],
  [
    "POST",
    "/api/v1/proofs/verify",
    { circuit: "merkle", proof: {}, expect: {} },
    "expect is unknown; the fields are circuit, proof, public_inputs",
  ],
] as const)("%s %s with %j names the remedy", async ([method, url, body, detail]) => {
  expect(await refusal(method, url, body)).toBe(detail);
});

test("accepts a cache buster, and a parameter that is repeated with the same value", async () => {
  const fake = answering();
  const { status } = await sendRequest(fake, "/api/v1/tasks?tag=b&_=1&_=2&tag=%62");
  expect(status).toBe(200);
  expect(fake.calls).toMatchObject([{ body: { query: { tag: "b" } } }]);
});

test.for(routes.filter(isLenient))("$method $path ignores what it doesn't know", async (route) => {
  const { method } = route;
  const request = new Request(`http://localhost${urlOf(route)}?colour=1&colour=2`, {
    method,
    ...(method !== "GET" && { body: '{"colour":1}' }),
  });
  const pages = { viewer: "", dashboard: {} };
  const response = await handle(request, { env: {}, pages, transport: () => answering().group.transport });
  expect(await response.text()).not.toContain("colour");
});

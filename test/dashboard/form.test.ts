// A circuit's form is generated entirely from its JSON Schema. No built-in circuit should need the fallback
// to a raw JSON field.

import { describe, expect, test } from "vitest";
import * as z from "zod";
import type { RegisteredCircuit } from "../../src/api/circuits.ts";
import { submissionOptions } from "../../src/api/tasks.ts";
import {
  type Draft,
  draftOf,
  errorsAt,
  objectDraft,
  pastedEntries,
  read,
  splitList,
} from "../../src/dashboard/model/form.ts";
import {
  exampleOf,
  type Field,
  fieldOf,
  type Json,
  type RecordField,
} from "../../src/dashboard/model/schema.ts";
import { bodyFieldOf, inputErrors, isOption } from "../../src/dashboard/model/submission.ts";
import { circuits } from "../../src/proofs/built-in/index.ts";
import { ExactNumber } from "../../src/util/exact-numbers.ts";
import { isObject } from "../../src/util/objects.ts";
import { sampleOf } from "../proofs/samples.ts";

/** Converts a Zod type to the JSON Schema that the API returns. */
function schemaOf(type: z.ZodType): Json {
  return JSON.parse(JSON.stringify(z.toJSONSchema(type, { io: "input", unrepresentable: "any" })));
}

function kindsOf(field: Field): readonly string[] {
  switch (field.kind) {
    case "object":
      return field.properties.flatMap((property) => kindsOf(property.field));
    case "list":
      return kindsOf(field.item);
    default:
      return [field.kind];
  }
}

/** Returns what the form would submit if the user entered `value`. */
function sent(schema: Json, value?: Json): Json | undefined {
  return read(draftOf(fieldOf(schema), value)).value;
}

function inputDraft(schema: Json, text: string): Draft {
  const draft = draftOf(fieldOf(schema));
  if (draft.kind !== "input") throw new Error("the schema is not that of a single input");
  return { ...draft, text };
}

describe.each([...circuits.values()])("the form for $name", ({ name, input }) => {
  const schema = schemaOf(input);

  test("needs no raw JSON field", () => {
    expect(kindsOf(fieldOf(schema))).not.toContain("json");
  });

  test("submits the values that the user entered", () => {
    const sample = JSON.parse(JSON.stringify(sampleOf(name)));
    expect(sent(schema, sample)).toEqual(sample);
  });

  test("submits the circuit's example unchanged", () => {
    const [example] = (input.meta()?.examples ?? []) as readonly unknown[];
    expect(example).toBeDefined();
    expect(sent(schema, JSON.parse(JSON.stringify(example)))).toEqual(example);
  });

  test("submits only defaults if left empty, and the circuit rejects that input", () => {
    const empty = sent(schema);
    expect(isObject(empty)).toBe(true);
    expect(input.safeParse(empty).success).toBe(false);
  });
});

test("the form's task options match the API's names, types and list limits", () => {
  const schema = schemaOf(submissionOptions);
  const { properties } = isObject(schema) ? schema : {};
  const circuit = { source: "registered", name: "factors", vk_hash: "" } as const;
  const options = bodyFieldOf(circuit).properties.filter(({ name }) => isOption(name));
  expect(options.map(({ name }) => name)).toEqual([
    "priority",
    "max_attempts",
    "max_runtime_ms",
    "delay_ms",
    "deadline",
    "name",
    "tags",
    "requires",
  ]);
  for (const { name, field } of options) {
    const own = fieldOf(isObject(properties) ? properties[name] : undefined);
    if (field.kind === "number") expect(own).toMatchObject({ kind: "number" });
    if (field.kind === "list") expect(own).toMatchObject({ kind: "list", max: field.max });
  }
});

describe("inputs", () => {
  test.each([
    [{ type: "integer" }, "12", 12],
    [{ type: "number" }, "0.5", 0.5],
    [{ type: "integer", format: "milliseconds" }, "10 min", 600_000],
    [{ type: "integer", format: "milliseconds" }, "1.5", 1_500],
    [{ type: "string", format: "date-time" }, "2027-01-31T12:00:00Z", "2027-01-31T12:00:00.000Z"],
    [{ enum: ["a", 1] }, "1", 1],
    [{ const: "a" }, '"a"', "a"],
    [{ type: "boolean" }, "true", true],
    [{ anyOf: [{ type: "string" }, { type: "null" }] }, "null", null],
    [{}, '{"a":[1,"12345678901234567890"]}', { a: [1, "12345678901234567890"] }],
    [{}, "[12345678901234567890]", [new ExactNumber("12345678901234567890")]],
  ])("%j accepts %s", (schema, text, value) => {
    expect(read(inputDraft(schema, text))).toEqual({ value, errors: [] });
  });

  test.each([
    [{ type: "integer" }, "twelve"],
    [{ type: "integer" }, "9007199254740993"],
    [{ type: "integer", format: "milliseconds" }, "soon"],
    [{ type: "string", format: "date-time" }, "soon"],
    [{}, "{"],
  ])("%j rejects %s instead of sending a different value", (schema, text) => {
    const { value, errors } = read(inputDraft(schema, text));
    expect(value).toBeUndefined();
    expect(errors).toHaveLength(1);
  });

  test("an empty string is sent only if the field is required and allows it", () => {
    const schema = (required: readonly string[], text: Json): Json => ({
      type: "object",
      properties: { text },
      required,
    });
    expect(sent(schema(["text"], { type: "string" }))).toEqual({ text: "" });
    expect(sent(schema([], { type: "string" }))).toEqual({});
    expect(sent(schema(["text"], { type: "string", pattern: "^[0-9]+$" }))).toEqual({});
  });

  test("an optional object without any value is left out", () => {
    const part = { type: "object", properties: { a: { type: "string" } }, required: ["a"] };
    expect(sent({ type: "object", properties: { part } })).toEqual({});
    expect(sent({ type: "object", properties: { part }, required: ["part"] })).toEqual({ part: { a: "" } });
  });

  test("empty items at the end of a list are not sent, and those in the middle keep their place", () => {
    const schema = { type: "array", items: { type: "string", pattern: "^[0-9]+$" } };
    expect(sent(schema, ["1", "", "2", "", ""])).toEqual(["1", "", "2"]);
  });
});

test("a random number is offered where the schema asks for one", () => {
  const pattern = "^(?:0|[1-9][0-9]{0,76})$";
  expect(fieldOf({ type: "string", pattern, "x-random": true })).toMatchObject({ isRandom: true });
  expect(fieldOf({ type: "string", pattern: "^[0-9]{4}$", "x-random": true })).toMatchObject({
    isRandom: false,
  });
  expect(fieldOf({ type: "string", pattern })).toMatchObject({ isRandom: false });
});

test("all values nested in a secret field are masked", () => {
  const list = { type: "array", items: { type: "string" } };
  const schema = { type: "object", properties: { key: { ...list, writeOnly: true }, name: list } };
  const draft = draftOf(fieldOf(schema), { key: ["1", "2"], name: ["3"] });
  expect(read(draft, true).value).toEqual({ key: ["…", "…"], name: ["3"] });
  expect(read(draft).value).toEqual({ key: ["1", "2"], name: ["3"] });
});

test("a form uses the schema's example, or builds one if every required property has an example", () => {
  const [a, b] = [{ type: "string", examples: ["1"] }, { type: "string" }];
  expect(exampleOf({ examples: [{ a: "2" }], properties: { a } })).toEqual({ a: "2" });
  expect(exampleOf({ properties: { a, b }, required: ["a"] })).toEqual({ a: "1" });
  expect(exampleOf({ properties: { a, b }, required: ["a", "b"] })).toBeUndefined();
});

test.each([
  ['["0x1", "0x2"]', ["0x1", "0x2"]],
  ["[12345678901234567890, 2]", ["12345678901234567890", "2"]],
  ["[3.0, 1e2]", ["3", "100"]],
  ["1, 2;3\n4\t5\r\n", ["1", "2", "3", "4", "5"]],
  ["[1, 2", ["[1", "2"]],
])("pasting %j gives the items %j", (text, items) => {
  expect(splitList(text)).toEqual(items);
});

describe("a pasted input.json", () => {
  const field: RecordField = { kind: "record", names: [], fieldOf: () => ({ kind: "signal" }) };

  test.each([
    ['\n\n{"a": 1,\n "b": secret}', "line 4 column 7"],
    ['{"a": 1, "b": 2 "secret": 3}', "line 1 column 17"],
    ['{"a": [1, 2,\n NaN]}', "line 2 column 2"],
    ["[1]", "isn't a JSON object"],
  ])("%j is rejected with %j", (text, reason) => {
    expect(pastedEntries(field, text)).toEqual({ error: expect.stringContaining(reason) });
    expect(JSON.stringify(pastedEntries(field, text))).not.toContain("secret");
  });

  test("whole numbers are sent as digits, and nothing is rounded", () => {
    const rounded = ["2.5", "1.00000000000000000001", "1e30", "12345678901234567891"];
    const pasted = pastedEntries(field, `{"a": 3.0, "b": [1e3, -2.0, "3.0"], "c": [${rounded}]}`);
    const entries = "entries" in pasted ? pasted.entries : [];
    expect(read({ kind: "object", field, entries }).value).toEqual({
      a: "3",
      b: ["1000", "-2", "3.0"],
      c: rounded,
    });
  });
});

test("an error is shown at the innermost field that exists", () => {
  const errors = ["", "/a", "/a/b/0", "/ab"].map((pointer) => ({ pointer, detail: pointer }));
  const shown = (pointer: string, parts?: readonly string[]): readonly string[] =>
    errorsAt(errors, pointer, parts).map(({ detail }) => detail);
  expect(shown("", ["/a"])).toEqual(["", "/ab"]);
  expect(shown("/a", ["/a/c"])).toEqual(["/a", "/a/b/0"]);
  expect(shown("/a", ["/a/b"])).toEqual(["/a"]);
});

describe("the form for a registered circuit", () => {
  const circuit: RegisteredCircuit = {
    source: "registered",
    name: "factors",
    vk_hash: "",
    system: "groth16",
    signals: [
      { name: "n", from: "input", count: 1 },
      { name: "sum", count: 1 },
    ],
  };

  test("accepts booleans and buses", () => {
    const draft = objectDraft(bodyFieldOf(circuit), { input: { n: "true", p: '{"x": -1}' } });
    expect(read(draft).value).toEqual({ input: { n: true, p: { x: "-1" } } });
  });

  test("accepts inputs by name, and expected values for outputs", () => {
    const body = { input: { n: "391", a: "17", b: '["1", 2]' }, expect: { sum: "40" } };
    expect(read(objectDraft(bodyFieldOf(circuit), body)).value).toEqual({
      input: { n: "391", a: "17", b: ["1", "2"] },
      expect: { sum: "40" },
    });
  });

  test("rejects a duplicate name, because only one value could be sent", () => {
    const draft = objectDraft(bodyFieldOf(circuit), { input: { n: "391", a: "17" } });
    const renamedEntries = draft.entries.map((entry) =>
      entry.name === "input" && entry.draft.kind === "object"
        ? {
            ...entry,
            draft: { ...entry.draft, entries: entry.draft.entries.map((one) => ({ ...one, name: "n" })) },
          }
        : entry,
    );
    const { errors } = read({ ...draft, entries: renamedEntries });
    expect(errors.map(({ pointer }) => pointer)).toEqual(["/input/n"]);
  });

  test("hides the inputs that are not public", () => {
    const draft = objectDraft(bodyFieldOf(circuit), { input: { n: "391", a: "17" } });
    expect(read(draft, true).value).toEqual({ input: { n: "391", a: "…" } });
  });
});

test.each([[['["0x01", "0x02"]']], [["[", '  "0x01",', '  "0x02"', "]"]], [[" 0x01", "0x02 "]]])(
  "a list accepts a typed JSON array, and items with spaces around them: %j",
  (lines) => {
    const field = fieldOf({ type: "array", items: { type: "string", minLength: 1 } });
    expect(read(draftOf(field, lines)).value).toEqual(["0x01", "0x02"]);
  },
);

test("the form asks for a bus as one list if it was registered without its fields", () => {
  const circuit = {
    source: "registered",
    system: "groth16",
    signals: [{ name: "fee", count: 2, from: "input" }],
    inputs: ["fee.price", "fee.count", "line.price"].map((name) => ({ name, count: 1 })),
  } as RegisteredCircuit;
  const input = bodyFieldOf(circuit).properties.find(({ name }) => name === "input")?.field as RecordField;
  expect(input.names).toEqual(["fee", "line.price", ""]);
  expect(inputErrors(circuit, { input: { "line.price": 1 } }, [])).toMatchObject([{ pointer: "/input/fee" }]);
});

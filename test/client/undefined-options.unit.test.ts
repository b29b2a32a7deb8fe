/**
 * Checks that the public options accept `undefined` under `exactOptionalPropertyTypes`, which `tsc --init`
 * enables. `npm run types:node` checks the type assertions.
 */
import { expect, expectTypeOf, onTestFinished, test } from "vitest";
import type { FileArgument } from "../../drop-in/snarkjs.ts";
import { type Client, type ClientOptions, createClient } from "../../src/client/index.ts";
import * as sealed from "../../src/client/sealed.ts";
import type { CircuitFiles, ClusterOptions } from "../../testing/index.ts";
import type { PoolOptions, Proof } from "../../worker-sim/pool/library.ts";
import { errorOf, hangUp, scriptedServer } from "./scripted-server.ts";

/** The names of the optional fields that reject an explicit `undefined`. */
type Strict<Fields> = Fields extends object
  ? {
      [Name in keyof Fields & string]: Record<Name, undefined> extends Pick<Fields, Name>
        ? never
        : undefined extends Fields[Name]
          ? Name
          : never;
    }[keyof Fields & string]
  : never;

/** The same for the parameters of all functions in an object, including those in nested objects. */
type StrictParameters<Calls> = {
  [Name in keyof Calls]: Calls[Name] extends (...parameters: infer All) => unknown
    ? Strict<All[number]>
    : StrictParameters<Calls[Name]>;
}[keyof Calls];

test("every optional field of an argument may be undefined", () => {
  expectTypeOf<Strict<{ a?: string; b?: string | undefined; c: string }>>().toEqualTypeOf<"a">();
  expectTypeOf<StrictParameters<Client>>().toEqualTypeOf<never>();
  expectTypeOf<StrictParameters<typeof sealed>>().toEqualTypeOf<never>();
  type Options = ClientOptions | PoolOptions | Proof | ClusterOptions | CircuitFiles | FileArgument;
  expectTypeOf<Strict<Options>>().toEqualTypeOf<never>();
  // Results still omit a field instead of setting it to `undefined`.
  expectTypeOf<Strict<Pick<sealed.SealedBody, "priority" | "files">>>().toEqualTypeOf<"priority" | "files">();
});

test("health and status aren't retried if retry_for_ms is undefined", async () => {
  const { url, seen } = await scriptedServer(hangUp);
  const client = createClient({ url, token: undefined, fetch: undefined, retry_for_ms: 500 });
  await errorOf(client.health(undefined, { retry_for_ms: undefined }));
  await errorOf(client.status(undefined, { retry_for_ms: undefined }));
  expect(seen.map(({ path }) => path)).toEqual(["/health", "/status"]);
});

test("a sealed body omits the options that are undefined", async () => {
  const { recipient } = await sealed.newIdentity();
  const request = { input: undefined, files: undefined, priority: undefined, max_attempts: 2 };
  expect(Object.keys(await sealed.seal("c", request, { recipient }))).toEqual([
    "max_attempts",
    "input",
    "sealed",
  ]);
});

test("a sealed file keeps the extension of its path if that option is undefined", async () => {
  const file = await sealed.sealFile("package.json", { extension: undefined });
  onTestFinished(() => file.close());
  const files = { upload: async () => ({ file_id: "f" }) } as unknown as Client["files"];
  expect(await file.upload({ files })).toMatchObject({ extension: ".json" });
});

/**
 * End-to-end tests of sealed tasks, from the CLI and the client to real provers. The last test checks that
 * none of the earlier ones leaked the secret.
 */
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { poseidon2 } from "poseidon-lite";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { encryptText } from "../../src/client/age.ts";
import { ExactNumber, type StoredFile } from "../../src/client/index.ts";
import {
  downloadResult,
  type Identities,
  newIdentity,
  parseIdentities,
  readResult,
  type SealedBody,
  seal,
  sealFile,
} from "../../src/client/sealed.ts";
import { runPool } from "../../worker-sim/pool/library.ts";
import { SECRET, type SealedFixture, startSealedFixture } from "./sealed-fixture.ts";

const INPUT = { preimage: [SECRET, "8"], context: "5" };
const DIGEST = String(poseidon2([BigInt(SECRET), 8n]));

let setting: SealedFixture;
/** The pool's new and old public keys. It accepts both, as it would during a key rotation. */
let recipient: string;
let older: string;
let mine: { readonly identities: Identities; readonly result_to: string };

beforeAll(async () => {
  setting = await startSealedFixture();
  const made = async (name: string): Promise<string> =>
    JSON.parse((await setting.troika("key", setting.at(name), "--json")).text).recipients[0];
  [recipient, older] = [await made("new.key"), await made("old.key")];
  mine = {
    result_to: await made("my.key"),
    identities: await parseIdentities(readFileSync(setting.at("my.key"))),
  };
  const both = ["new.key", "old.key"].map((name) => readFileSync(setting.at(name), "utf8")).join("");
  const file = setting.written("pool.key", `\uFEFF${both.replaceAll("\n", "\r\n")}`);
  await setting.startPool({ TROIKA_IDENTITY_FILE: file, CIRCUITS: "hash,echo,gossip" });
}, 60_000);
afterAll(() => setting?.close());

const sealEcho = (request: Parameters<typeof seal>[1]): Promise<SealedBody> =>
  seal("echo", request, { recipient, result_to: mine.result_to });

async function sealedFile(content: string) {
  const file = await sealFile(Buffer.from(content));
  return file.upload(setting.client).finally(file.close);
}

test("troika key writes a file that only its user can read, and never replaces it", async () => {
  expect(statSync(setting.at("new.key")).mode & 0o777).toBe(0o600);
  expect((await setting.troika("key", setting.at("pool.key"))).text).toBe(`${recipient}\n${older}`);
  const cut = readFileSync(setting.at("new.key"), "utf8").slice(0, -3);
  const { code, text } = await setting.troika("key", setting.written("cut.key", cut));
  expect([code, text]).toEqual([
    2,
    expect.stringMatching(/has no secret key \(AGE-SECRET-KEY-1…\) on line 3\.$/),
  ]);
});

test("a circom circuit is proved from a sealed input, inline and in a file, with either key", async () => {
  const { troika, written } = setting;
  const source = written(
    "hash.circom",
    "// component main {public [preimage]} = A();\ncomponent main {public [context]} = A();",
  );
  const inline = await troika(
    "submit",
    "hash",
    JSON.stringify(INPUT),
    "--seal",
    recipient,
    "--public",
    `@${source}`,
    "--json",
  );
  expect(JSON.parse(inline.text)).toMatchObject({ public_inputs: [DIGEST, "5"], sealed_to: recipient });
  const file = `input=${written("input.json", JSON.stringify(INPUT))}`;
  const filed = await troika(
    "submit",
    "hash",
    '{"context":"5"}',
    "--file",
    file,
    "--seal",
    older,
    "--public",
    "context",
    "--json",
  );
  expect(JSON.parse(filed.text)).toMatchObject({ public_inputs: [DIGEST, "5"], sealed_to: older });
});

test("an external command receives exact numbers and its file, and only the submitter's key decrypts the result", async () => {
  const { troika, at } = setting;
  const input = `{"n":${SECRET}1234567890}`;
  // Large enough to span several stream reads, and ending exactly on an age chunk boundary.
  const data = SECRET.padEnd(16, ".").repeat(2 ** 16 + 2 ** 12);
  const flags = ["--file", `data=${setting.written("data.txt", data)}`, "--identity", at("my.key")];
  const { task_id } = JSON.parse(
    (await troika("submit", "echo", input, "--seal", recipient, ...flags, "--out", at("out"), "--json")).text,
  );
  expect(readFileSync(at("out", "result.bin"), "utf8") === input + data).toBe(true);
  expect(globSync("*", { cwd: at("out") })).toEqual(["result.bin"]);
  expect(await troika("proof", task_id, "--out", at("other"), "--identity", at("pool.key"))).toMatchObject({
    code: 1,
    text: expect.stringContaining("encrypted to a different key"),
  });
  expect((await troika("proof", task_id, "--out", at("other"))).text).toContain("is still encrypted");
  expect(globSync("*", { cwd: at("other") })).toEqual(["result.bin.age"]);
});

test("the client can submit a sealed task in a batch and decrypt its result", async () => {
  const { client, at } = setting;
  const body = await sealEcho({ input: { a: BigInt(SECRET), n: new ExactNumber("18446744073709551615") } });
  const { items } = await client.tasks.batch([{ circuit: "echo", ...body }]);
  const { task_id, status } = await client.tasks.submit("echo", body);
  expect([items, status]).toMatchObject([[{ task_id }], "cached"]);
  const { file_id } = (await client.tasks.wait(task_id)).proof as StoredFile;
  await downloadResult(client, file_id, at("result"), { identities: mine.identities });
  const expected = `{"a":"${SECRET}","n":18446744073709551615}`;
  expect([
    readFileSync(at("result"), "utf8"),
    await text(await readResult(client, file_id, { identities: mine.identities })),
  ]).toEqual([expected, expected]);
});

test("an envelope copied to another task always fails with the same error, before any prover runs", async () => {
  const [data, other] = [await sealedFile(SECRET), await sealedFile("other")];
  // A thief has only copies, in which the client can't detect any changes.
  const { files, ...echo } = structuredClone(
    await sealEcho({ input: { secret: "1", a: 1 }, files: { data } }),
  );
  const hash = structuredClone(await seal("hash", { input: INPUT }, { recipient, public: ["context"] }));
  const runs = setting.runs();
  const copies: readonly (readonly [string, object])[] = [
    ["gossip", { ...echo, files }],
    ["echo", { ...echo, files: { data: { file_id: other.file_id } } }],
    ["echo", { ...echo, files: { renamed: files?.data } }],
    ["echo", echo],
    ["hash", { ...hash, input: { context: "6" } }],
    ["hash", { ...hash, expect: { signal_0: DIGEST } }],
    ["hash", { ...hash, expect: { signal_0: "1" } }],
  ];
  const responses = new Set<string>();
  for (const [circuit, body] of copies) {
    const { status, attempt, error } = await setting.ended(circuit, body);
    responses.add(`${status} ${attempt} ${error}`);
  }
  expect([...responses]).toEqual([expect.stringMatching(/^failed 1 .*was sealed for a different task/)]);
  for (const secret of ["1", "2"])
    await expect(setting.ended("echo", { ...echo, files, input: { secret } })).rejects.toThrow(
      "input.secret is not a public signal",
    );
  expect(setting.runs()).toBe(runs);
  const pinned = await seal(
    "hash",
    { input: INPUT, expect: { signal_0: DIGEST } },
    { recipient, public: ["context"] },
  );
  expect(await setting.ended("hash", pinned)).toMatchObject({ status: "completed" });
});

test("a modified, truncated or malformed envelope fails on the first attempt, with the reason", async () => {
  const { envelope } = (await sealEcho({ input: { secret: SECRET } })).sealed;
  const lines = envelope.split("\n");
  const changed = lines.with(5, [...(lines[5] ?? "")].reverse().join("")).join("\n");
  const data = await sealedFile(SECRET);
  const { identity } = await newIdentity();
  const cases: readonly (readonly [Partial<SealedBody> | string, RegExp])[] = [
    [changed, /modified, truncated/],
    [lines.toSpliced(-3, 1).join("\n"), /modified, truncated/],
    [envelope.slice(0, 100), /modified, truncated/],
    [await sealEcho({ files: { data: { ...data, key: () => identity } } }), /modified, truncated/],
    [await encryptText(`{"circuit":"echo","input":${SECRET}`, recipient), /doesn't contain JSON/],
    [await encryptText(`{"circuit":"echo","${SECRET}":1}`, recipient), /doesn't contain JSON/],
    [await seal("echo", { input: { secret: SECRET } }, { recipient }), /needs result_to/],
  ];
  const runs = setting.runs();
  for (const [given, reason] of cases) {
    const task = await setting.ended(
      "echo",
      typeof given === "string" ? { sealed: { recipient, envelope: given } } : given,
    );
    expect(task).toMatchObject({ status: "failed", attempt: 1, error: expect.stringMatching(reason) });
  }
  expect(setting.runs()).toBe(runs);
});

test("error details are withheld from the cluster for a sealed task, and for later tasks in the same prover process", async () => {
  const sealing = { recipient, result_to: recipient };
  for (const circuit of ["echo", "gossip"]) {
    const { error } = await setting.ended(
      circuit,
      await seal(circuit, { input: { refuse: SECRET } }, sealing),
    );
    expect(error).toMatch(/^invalid-input: The task is sealed/);
  }
  expect((await setting.ended("gossip", { input: { clear: 1 } })).error).toMatch(/has proved sealed tasks/);
});

test("a sealed task waits for a pool that has its key, and log_sealed_errors logs its error locally", async () => {
  const { client, at, written, url } = setting;
  const { identity, recipient: third } = await newIdentity();
  const body = await seal(
    "echo",
    { input: { word: "private" }, max_attempts: 1 },
    { recipient: third, result_to: third },
  );
  const { task_id } = await client.tasks.submit("echo", body);
  expect((await client.tasks.get(task_id)).waiting).toMatchObject({
    for: "matching-worker",
    reason: expect.stringContaining(third),
  });
  const stop = new AbortController();
  const lines: unknown[] = [];
  const running = runPool({
    url,
    identity_file: written("third.key", identity),
    log_sealed_errors: true,
    artifacts_dir: at("pool"),
    circuits: { echo: ({ input }) => Promise.reject<void>(new Error(`no proof for ${input.word}`)) },
    log: (_, fields) => void lines.push(fields?.error),
    signal: stop.signal,
  });
  onTestFinished(() => {
    stop.abort();
    return running;
  });
  expect((await client.tasks.get(task_id, { wait: 25 })).error).toMatch(/^no-proof: The task is sealed/);
  expect(lines).toContain("no proof for private");
});

test("submit --each resumes without proving anything twice", async () => {
  const { troika, at, written, client } = setting;
  const lines = [1, 2, 1].map((n) => `{"n":${n},"secret":"${SECRET}"}`);
  const args = [
    "submit",
    "echo",
    "--each",
    written("inputs.jsonl", lines.join("\n")),
    "--out",
    at("many"),
    "--tag",
    "many",
  ];
  args.push("--seal", recipient, "--identity", at("my.key"), "--file", `data=${written("shared", SECRET)}`);
  const runs = setting.runs();
  expect(await troika(...args, "--no-wait")).toMatchObject({ code: 0 });
  expect(await troika(...args)).toMatchObject({ code: 0, text: expect.stringContaining("3 of 3 results") });
  const results = globSync(at("many", "*", "result.bin")).sort();
  expect(results.map((path) => readFileSync(path, "utf8"))).toEqual(lines.map((line) => line + SECRET));
  expect([setting.runs() - runs, (await client.tasks.list({ tag: "many" })).items.length]).toEqual([2, 2]);

  for (const path of results) rmSync(path);
  expect(await troika(...args)).toMatchObject({ code: 0 });
  expect([globSync(at("many", "*", "result.bin")).sort(), setting.runs() - runs]).toEqual([results, 2]);
});

test("submit --each --as-file seals each file, leaves the tasks unnamed, and resumes from its journal", async () => {
  const { troika, at, written, client } = setting;
  mkdirSync(at("folder"));
  for (const name of ["a", "b"]) written(`folder/${name}.bin`, name + SECRET);
  const args = ["submit", "echo", "--each", at("folder"), "--as-file", "data", "--out", at("of-folder")];
  args.push("--tag", "folder", "--seal", recipient, "--identity", at("my.key"));
  expect(await troika(...args, "--no-wait")).toMatchObject({ code: 0 });
  expect(await troika(...args)).toMatchObject({ code: 0, text: expect.stringContaining("2 of 2 results") });
  expect(readFileSync(at("of-folder", "b.bin", "result.bin"), "utf8")).toBe(`{}b${SECRET}`);
  const { items } = await client.tasks.list({ tag: "folder" });
  expect(items.map(({ name, sealed_to }) => [name, sealed_to])).toEqual(
    Array(2).fill([undefined, recipient]),
  );

  // Simulate a run of 0.15.0 that was interrupted after the cluster accepted a task, but before the journal
  // recorded its ID.
  const runs = setting.runs();
  const [entry = "", ...others] = globSync(at("of-folder.troika-each", "*.sealed"));
  const sent = { body: await sealEcho({ input: { n: 3 } }), idempotency_key: "interrupted" };
  const { task_id } = await client.tasks.submit("echo", sent.body, { idempotency_key: sent.idempotency_key });
  writeFileSync(entry, JSON.stringify(sent));
  rmSync(at("of-folder"), { recursive: true });
  expect(await troika(...args)).toMatchObject({ code: 0 });
  expect([JSON.parse(readFileSync(entry, "utf8")), others.length, setting.runs() - runs]).toEqual([
    { task_id },
    1,
    1,
  ]);
});

test("unsupported uses of sealing are rejected with a reason, and mistakes don't leak the secret", async () => {
  const { client, troika, cluster } = setting;
  const { sealed } = await sealEcho({});
  const { verifying_key } = await client.circuits.get("preimage");
  const signals = [{ name: "digest" }, { name: "context", from: "context" as const }];
  const bound = { system: "groth16", verifying_key, signals } as Parameters<typeof client.circuits.put>[1];
  await client.circuits.put("bound", bound);
  await expect(client.circuits.put("never", { ...bound, sealed_only: true })).rejects.toThrow(
    /context signal/,
  );
  expect(await troika("circuits", "add", "strict", "--external", "--sealed-only")).toMatchObject({ code: 0 });
  await expect(client.circuits.put("strict", { system: "external" })).rejects.toMatchObject({
    code: "circuit-exists",
  });
  const refused: readonly (readonly [string, object, RegExp])[] = [
    ["merkle", { input: { leaves: ["0x1"] }, sealed }, /only for registered circuits/],
    ["bound", { sealed }, /context signal/],
    ["echo", { sealed, after: { a: crypto.randomUUID() } }, /be combined with after/],
    ["echo", { sealed: { recipient, envelope: "{}" } }, /armored age file/],
    ["strict", { input: {} }, /only sealed tasks/],
  ];
  // Bypass the client, which refuses some of these before the router sees them.
  const post = (path: string, body: object) =>
    fetch(`${cluster.url}/api/v1/tasks/${path}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });
  for (const [circuit, body, reason] of refused) {
    const response = await post(circuit, body);
    expect([response.status, await response.text()]).toEqual([400, expect.stringMatching(reason)]);
    const batch = await post("batch", { items: [{ circuit, input: {}, ...body }] });
    expect(JSON.stringify(Object(await batch.json()).items)).toMatch(reason);
  }
  expect(await client.tasks.submit("strict", { sealed })).toMatchObject({ status: "pending" });

  const input = JSON.stringify(INPUT);
  const mistakes: readonly (readonly [readonly string[], RegExp])[] = [
    [["strict", input], /only sealed tasks/],
    [["echo", input, "--seal", ""], /--seal is empty/],
    [
      ["echo", input, "--seal", `${recipient.slice(0, -2)}${recipient.endsWith("qq") ? "pp" : "qq"}`],
      /must be a recipient/,
    ],
    [["preimage", input, "--seal", recipient], /only for registered circuits/],
    [["hash", input, "--seal", recipient], /has public inputs that the command doesn't list/],
    [
      ["hash", input, "--seal", recipient, "--public", "context,preimage"],
      /preimage, which isn't a public input/,
    ],
    [["echo", `{"input":{},"secret":"${SECRET}"}`, "--seal", recipient], /has "secret" next to "input"/],
    [["echo", '{"files":{"a":{"file_id":"a"}}}', "--seal", recipient], /file a is not sealed/i],
  ];
  for (const [args, reason] of mistakes) expect((await troika("submit", ...args)).text).toMatch(reason);
});

test("submit sends nothing unsealed once --identity or TROIKA_SEAL is given", async () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const submit = async (...args: readonly string[]) => (await setting.troika("submit", ...args)).text;
  const [key, lines, out] = [setting.at("sign.key"), setting.at("sign.jsonl"), setting.at("sign")];
  const input = JSON.stringify({ secret: SECRET });
  await setting.troika("key", key);
  writeFileSync(lines, input);
  const forms = [[input], ["--each", lines], ["--file", `data=${lines}`]];
  for (const form of forms)
    expect(await submit("echo", ...form, "--out", out, "--identity", key)).toContain("although --identity");
  vi.stubEnv("TROIKA_IDENTITY_FILE", key);
  for (const form of forms)
    expect(await submit("echo", ...form, "--no-wait")).toContain("although TROIKA_IDENTITY_FILE");
  for (const value of [recipient, ""]) {
    vi.stubEnv("TROIKA_SEAL", value);
    for (const form of forms)
      expect(await submit("echo", ...form, "--no-wait")).toContain("although TROIKA_SEAL");
  }
  const byHand = JSON.stringify(await sealEcho({ input: { secret: SECRET } }));
  expect(await submit("echo", byHand, "--no-wait")).toContain("pending");
  expect(await submit("merkle", '{"leaves":["5"]}', "--no-wait")).toContain("pending");
  vi.stubEnv("TROIKA_SEAL", "off");
  expect(await submit("echo", '{"open":1}', "--no-wait")).toContain("pending");
});

test("submit uploads only age files for a request that is sealed already", async () => {
  const { troika, written } = setting;
  const byHand = JSON.stringify(await sealEcho({}));
  const submit = async (content: string) =>
    (await troika("submit", "echo", byHand, "--file", `data=${written("attached", content)}`, "--no-wait"))
      .text;
  for (const other of [SECRET, "", `age-encryption.org/${SECRET}`, await encryptText("data", recipient)])
    expect(await submit(other)).toContain("isn't a binary age file");
  expect(await submit("age-encryption.org/v1\n")).toContain("pending");
});

test("submit doesn't send an expect that names a private signal", async () => {
  const request = JSON.stringify({ input: INPUT, expect: { preimage: INPUT.preimage } });
  const { text } = await setting.troika(
    "submit",
    "hash",
    request,
    "--seal",
    recipient,
    "--public",
    "context",
  );
  expect(text).toContain("expect.preimage is not public");
});

test("the client refuses an input or a file that was added after seal", async () => {
  const { tasks, files } = setting.client;
  const body = await sealEcho({ input: { secret: SECRET }, files: { data: await sealedFile(SECRET) } });
  const plain = await files.upload(Buffer.from("plain"));
  for (const [added, reason] of [
    [{ input: { secret: SECRET } }, "input has changed since seal()"],
    [{ files: { ...body.files, more: plain } }, "the file more was added after seal()"],
  ] as const) {
    const changed = { ...body, files: {}, ...added };
    await expect(tasks.submit("echo", changed)).rejects.toThrow(reason);
    await expect(tasks.batch([{ circuit: "echo", ...changed }])).rejects.toThrow(reason);
  }
  const edited = await sealEcho({});
  Object.assign(edited.input, { secret: SECRET });
  await expect(tasks.submit("echo", edited)).rejects.toThrow("input has changed");
});

test("the secret doesn't appear in any request, log, export or store, and is gone from the pool's disk", async () => {
  expect(existsSync(setting.at("pool", "held"))).toBe(true);
  await setting.expectNoSecret();
});

/** Tests the state machine's token table. The other files in `test/tokens` cover the routers that use it. */
import { createHash } from "node:crypto";
import { beforeEach, expect, test } from "vitest";
import { exportLine } from "../../src/api/exports.ts";
import { TOKEN_BYTES_MAX } from "../../src/state-machine/apply/tokens.ts";
import { createStateMachine, type ExportLine, type PutToken } from "../../src/state-machine/index.ts";
import type { TokenSecret } from "../../src/state-machine/token-records.ts";
import { Machine } from "../state-machine/machine.ts";

const hash = (secret: string) => createHash("sha256").update(secret).digest("hex");
const stored = (secret: string) => ({ credential: { sha256: hash(secret), is_stored: true } });
const ROOT: TokenSecret = { name: "root", role: "operator", sha256: hash("root") };

let machine: Machine;
beforeEach(() => {
  machine = new Machine();
});

const put = (name: string, secret: string, more: Partial<PutToken> = {}, on = machine) =>
  on.apply({ type: "put-token", name, sha256: hash(secret), variable: [], ...more }).outcome;
const revoke = (name: string, more = {}, on = machine) =>
  on.apply({ type: "revoke-token", name, variable: [], ...more }).outcome;
const record = (secret: string, on = machine) => on.coordinator.tokens.get(hash(secret));

function exported(): readonly ExportLine[] {
  const place = { export_id: crypto.randomUUID(), cluster_id: "test", applied_index: 1 };
  const text = machine.coordinator.export(place).next(Number.POSITIVE_INFINITY)?.text ?? "";
  return text
    .trim()
    .split("\n")
    .map((line) => exportLine.parse(JSON.parse(line)) as ExportLine);
}

const importInto = (into: Machine, more = {}) =>
  exported().map(
    (item, at) => into.apply({ type: "import-line", export_id: "e", line: at + 1, item, ...more }).outcome,
  );

test("creating a token is idempotent, and conflicting names or secrets are rejected", () => {
  const created = put("gpu", "a", { role: "prover", circuits: ["x*"] });
  const { index } = machine.coordinator.tokens;
  expect(put("gpu", "a", { role: "prover", circuits: ["x*"] })).toEqual(created);
  const variable = [ROOT];
  for (const refused of [
    put("gpu", "b", { role: "prover" }),
    put("cpu", "a", { role: "prover" }),
    put("gpu", "a", { role: "viewer" }),
    put("gpu", "a", { role: "prover", circuits: ["*"] }),
    put("root", "b", { role: "viewer", variable }),
    put("root", "of an old file", { role: "operator", moved: true, variable }),
  ])
    expect(refused).toMatchObject({ code: "token-conflict" });
  expect(put("cpu", "b")).toMatchObject({ code: "invalid-request" });
  expect(put("cpu", "b", { role: "backup", circuits: ["x"] })).toMatchObject({ code: "invalid-request" });
  expect(put("cpu", "b", { overlap_ms: 0 })).toMatchObject({ code: "token-unknown" });
  expect(revoke("cpu")).toMatchObject({ code: "token-unknown" });
  expect(machine.coordinator.tokens.index).toBe(index);
});

test("a rotation keeps the token's permissions, and never extends an older secret's expiry", () => {
  put("gpu", "a", { role: "prover", circuits: ["x*"] });
  const rotated = {
    type: "token-put",
    role: "prover",
    circuits: ["x*"],
    old_expires_at: machine.time + 1_000,
  };
  expect(put("gpu", "b", { overlap_ms: 1_000 })).toEqual(rotated);
  machine.time += 10;
  expect(put("gpu", "b", { overlap_ms: 1_000 })).toEqual(rotated);
  expect(put("gpu", "c", { overlap_ms: 9_000, circuits: ["*"] })).not.toHaveProperty("circuits");
  expect(record("a")?.expires_at).toBe(rotated.old_expires_at);
  expect(record("b")).toMatchObject({ circuits: ["x*"], expires_at: machine.time + 9_000 });
  expect(put("gpu", "d", { overlap_ms: 0 })).not.toHaveProperty("circuits");
  expect(["a", "b", "c", "d"].map((secret) => record(secret)?.ended)).toEqual([true, true, true, undefined]);
});

test("a revoked or expired secret can't be reused, but its token name can get a new secret", () => {
  put("gpu", "a", { role: "prover" });
  put("cpu", "b", { role: "prover", expires_at: machine.time + 5 });
  revoke("gpu");
  machine.time = machine.coordinator.tokens.nextExpiry ?? 0;
  machine.apply({ type: "expire-tokens" });
  expect(machine.coordinator.tokens.nextExpiry).toBeUndefined();
  expect(put("gpu", "a", { role: "prover" })).toMatchObject({ code: "token-conflict" });
  expect(put("cpu", "b", { role: "prover", moved: true })).toMatchObject({ code: "token-conflict" });
  expect(put("gpu", "c", { role: "prover" })).toMatchObject({ type: "token-put" });
});

test("every revocation, including a repeat, reports whether the secret existed only in TROIKA_TOKENS", () => {
  const variable = [ROOT];
  for (let nth = 0; nth < 2; nth++)
    expect(revoke("root", { variable })).toEqual({ type: "token-revoked", variable: true });
  const moved = [{ ...ROOT, sha256: hash("moved") }];
  put("root", "moved", { role: "operator", moved: true, variable: moved });
  expect(revoke("root", { variable: moved })).toEqual({ type: "token-revoked", variable: false });
});

test("a revoked operator can't create, revoke or import tokens", () => {
  put("ann", "ann", { role: "operator" });
  put("ben", "ben", { role: "operator" });
  put("cy", "cy", { role: "viewer" });
  expect(revoke("ann", stored("ann"))).toMatchObject({ code: "token-conflict" });
  revoke("ann", stored("ben"));
  revoke("root", { variable: [ROOT] });
  const ofVariable = { credential: { sha256: ROOT.sha256, is_stored: false } };
  for (const caller of [stored("ann"), stored("cy"), stored("forgotten"), ofVariable]) {
    expect(put("heir", "heir", { role: "operator", ...caller })).toMatchObject({ code: "unauthorized" });
    expect(revoke("ben", caller)).toMatchObject({ code: "unauthorized" });
    expect(importInto(machine, caller)[1]).toMatchObject({ code: "unauthorized" });
  }
  expect([record("heir"), record("ben")?.ended]).toEqual([undefined, undefined]);
});

test("a full token table evicts revoked secrets, except those from TROIKA_TOKENS, and still accepts revocations", () => {
  const circuits = Array.from({ length: 32 }, (_, at) => `${at}`.padEnd(128, "c"));
  revoke("root", { variable: [ROOT] });
  put("first", "first", { role: "viewer" });
  revoke("first");
  let count = 0;
  while (put(`t${count}`, `s${count}`, { role: "prover", circuits }).type === "token-put") count++;
  while (put(`t${count}`, `s${count}`, { role: "prover" }).type === "token-put") count++;
  expect(put("more", "more", { role: "prover" })).toMatchObject({ code: "token-limit" });
  expect(JSON.stringify(machine.coordinator.tokens.all()).length).toBeLessThan(TOKEN_BYTES_MAX + count + 4);
  expect([record("first"), record("root")?.ended]).toEqual([undefined, true]);

  expect(revoke("old", { variable: [{ ...ROOT, name: "old", sha256: hash("old") }] }).type).toBe(
    "token-revoked",
  );
  revoke("t0");
  expect(put("more", "more", { role: "prover" }).type).toBe("token-put");
  machine.coordinator.takeChanges();
  const { tokens } = createStateMachine({ records: machine.records });
  expect([tokens.index, tokens.all()]).toEqual([
    machine.coordinator.tokens.index,
    machine.coordinator.tokens.all(),
  ]);
});

test("a backup includes tokens, and a restore keeps each secret's earlier expiry or revocation", () => {
  for (const secret of ["kept", "revoked there", "revoked here", "rotated"])
    put(secret.replace(" ", "-"), secret, { role: "prover" });
  revoke("revoked-there");
  put("rotated", "new", { overlap_ms: 500 });

  const restored = new Machine();
  for (const secret of ["revoked there", "revoked here", "rotated", "own"])
    put(secret.replace(" ", "-"), secret, { role: "prover" }, restored);
  revoke("revoked-here", {}, restored);
  expect(importInto(restored).at(-1)).toMatchObject({ type: "imported", done: true });
  const ends = ["kept", "own", "new", "revoked there", "revoked here", "rotated"].map((secret) => {
    const { ended, expires_at } = record(secret, restored) ?? { ended: "missing" };
    return ended ?? expires_at;
  });
  expect(ends).toEqual([undefined, undefined, undefined, true, true, machine.time + 500]);
});

test("an import can fill the token table to twice its usual limit, but no further", () => {
  put("gpu", "a", {
    role: "prover",
    circuits: Array.from({ length: 32 }, (_, at) => `${at}`.padEnd(128, "c")),
  });
  const lines = exported().flatMap((item): ExportLine[] =>
    item.type === "token"
      ? Array.from({ length: 1_100 }, (_, at) => ({
          ...item,
          record: { ...item.record, sha256: hash(`${at}`) },
        }))
      : [item],
  );
  const restored = new Machine();
  const outcomes = lines.map(
    (item, at) => restored.apply({ type: "import-line", export_id: "e", line: at + 1, item }).outcome,
  );
  expect(outcomes.find(({ type }) => type === "refused")).toMatchObject({
    code: "import-invalid",
    detail: expect.stringContaining("the token table is full"),
  });
  expect(JSON.stringify(restored.coordinator.tokens.all()).length / TOKEN_BYTES_MAX).toBeCloseTo(2, 1);
});

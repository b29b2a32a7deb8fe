/** Tests that a task filter never reaches a replica that is too old to apply it. */
import { expect, onTestFinished, test } from "vitest";
import { withVersion } from "../../src/replica/leader/admission.ts";
import { FILTER_RULES } from "../../src/router/routes/task-filter.ts";
import type { Command } from "../../src/state-machine/commands.ts";
import { AUTOMATIC_RULES, RULES_VERSION } from "../../src/state-machine/rules.ts";
import { fakeGroup, NAMES } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

/** Fakes a cluster without tasks that has applied this state machine version. */
function clusterAt(rules: number) {
  const fake = fakeGroup();
  const calls: string[] = [];
  for (const name of NAMES) {
    fake.behave(name, ({ body }) => {
      const { command, query } = body as {
        readonly command?: Command;
        readonly query?: { readonly needs_rules?: number };
      };
      calls.push(command ? "write" : "read");
      const result = { items: [], ...(rules >= (query?.needs_rules ?? 0) && { has_rules: true }) };
      if (command === undefined) return { type: "answer", applied_index: 1, result };
      const admitted = withVersion(command, rules, rules);
      return admitted.type === "unavailable" ? admitted : { type: "applied", outcome: {} };
    });
    fake.observed(name, { term: 1, leader: NAMES[0], leads: name === NAMES[0], ready: name === NAMES[0] });
  }
  async function send(action: string, filter: Record<string, string>) {
    const init = { method: "POST", body: JSON.stringify({ action, filter }) };
    const { status, body } = await (action === "list"
      ? sendRequest(fake, `/api/v1/tasks?${new URLSearchParams(filter)}`)
      : sendRequest(fake, "/api/v1/tasks/bulk", init));
    return body.code ?? status;
  }
  return { calls, send };
}

function giveTagNewestRules() {
  const { tag } = FILTER_RULES;
  onTestFinished(() => void Object.assign(FILTER_RULES, { tag }));
  Object.assign(FILTER_RULES, { tag: RULES_VERSION });
}

test.for(["list", "cancel", "retry", "delete"])(
  "%s rejects a new filter until the upgrade is finalized",
  async (action) => {
    giveTagNewestRules();
    const { calls, send } = clusterAt(AUTOMATIC_RULES);
    expect(await send(action, { circuit: "merkle", tag: "a" })).toBe("upgrade-pending");
    if (action !== "list") expect(calls).not.toContain("read");
    expect(await send(action, { circuit: "merkle" })).toBe(200);
    expect(await clusterAt(RULES_VERSION).send(action, { circuit: "merkle", tag: "a" })).toBe(200);
  },
);

test("a list with every released filter needs no write, so that it works without a quorum", async () => {
  const { calls, send } = clusterAt(AUTOMATIC_RULES);
  const names = {
    circuit: "merkle",
    worker_id: "w",
    tag: "a",
    name: "n",
    id: "019b",
    file: crypto.randomUUID(),
  };
  const times = { created_before: "2027-03-01T00:00:00Z", created_after: "2027-01-01T00:00:00Z" };
  const states = { status: "pending", unmatched: "true", attempted: "true" };
  expect(await send("list", { ...names, ...times, ...states })).toBe(200);
  expect(calls).toEqual(["read"]);
});

test("a list with a new filter needs no write once the upgrade is finalized", async () => {
  giveTagNewestRules();
  const { calls, send } = clusterAt(RULES_VERSION);
  expect(await send("list", { tag: "a" })).toBe(200);
  expect(calls).toEqual(["read"]);
});

/** Runs in the browser: seals the input, follows the task, and verifies the proof. */
import { curves, fflonk, groth16, plonk } from "snarkjs";
import { parseExactJson, writeExactJson } from "troika/client";
import { seal } from "troika/client/sealed";
import type { Circuit } from "./circuit.ts";
import type { Progress } from "./server.ts";
import { checkStatement, type Input, type PublicValue, rootOf } from "./statement.ts";

/** The bundler replaces this constant. */
declare const CIRCUIT: Circuit;
const { name, recipient, signals, verifyingKey } = CIRCUIT;

const POLL_MS = 1_000;
const PROGRESS: Readonly<Record<string, string>> = {
  pending: "Waiting for a prover…",
  assigned: "Assigned to a prover…",
  in_progress: "Proving…",
};

const element = <Type extends HTMLElement>(id: string) => document.getElementById(id) as Type;

function show(text: string, tone = ""): void {
  Object.assign(element("status"), { textContent: text, className: tone });
}

async function bodyOf<Body>(response: Response): Promise<Body> {
  const body = await response.json();
  if (!response.ok) throw new Error(body.error);
  return body;
}

async function waitForProof(ticket: string): Promise<Progress> {
  for (; ; await new Promise((resolve) => setTimeout(resolve, POLL_MS))) {
    const response = await fetch(`proofs/${ticket}`).catch(() => undefined);
    // Phones lose their connection, but the task keeps running.
    if (response === undefined || response.status > 500) {
      show("Reconnecting…");
      continue;
    }
    const task = await bodyOf<Progress>(response);
    if (task.status === "completed") return task;
    const progress = PROGRESS[task.status];
    if (progress === undefined) throw new Error(`There is no proof: ${task.error ?? task.status}.`);
    show(progress);
  }
}

async function prove(input: Input): Promise<readonly PublicValue[]> {
  show("Encrypting your input…");
  const body = await seal(name, { input }, { recipient, public: signals.map(rootOf) });
  const response = await fetch("proofs", {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: writeExactJson({ input: body.input, envelope: body.sealed.envelope }),
  });
  const { ticket } = await bodyOf<{ ticket: string }>(response);
  const { proof, public_inputs: values = [] } = await waitForProof(ticket);

  show("Verifying the proof…");
  const isValid =
    values.length === signals.length &&
    (await { groth16, plonk, fflonk }[verifyingKey.protocol].verify(verifyingKey, values, proof));
  if (!isValid) throw new Error("The proof is invalid.");
  const { r: order } = await curves.getCurveFromName(verifyingKey.curve);
  const checked = checkStatement(signals, input, values, order);
  element("proof").textContent = JSON.stringify(proof, null, 2);
  return checked;
}

function readInput(): Input {
  try {
    return Object(parseExactJson(element<HTMLTextAreaElement>("input").value));
  } catch {
    throw new Error("The input isn't valid JSON.");
  }
}

element("name").textContent = name;
element("public").textContent = [...new Set(signals.map(rootOf))].join(", ") || "none";
element("prove").addEventListener("click", async () => {
  element<HTMLButtonElement>("prove").disabled = true;
  element("result").hidden = true;
  try {
    const lines = (await prove(readInput())).map(
      ({ name, value, isFromInput }) =>
        `${name} = ${value} (${isFromInput ? "as you asked" : "from the prover"})`,
    );
    element("values").textContent = lines.join("\n");
    element("result").hidden = false;
    show("This browser has verified the proof.", "good");
  } catch (error) {
    show(error instanceof Error ? error.message : String(error), "bad");
  } finally {
    element<HTMLButtonElement>("prove").disabled = false;
  }
});

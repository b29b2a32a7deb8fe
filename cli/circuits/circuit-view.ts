/** Renders `circuits show` for a terminal. It says what was registered under a name. */
import { proofSystemOf } from "../../src/api/circuit-text.ts";
import type { BuiltInCircuit, CircuitResponse, RegisteredCircuit } from "../../src/api/circuits.ts";
import { duration } from "../../src/api/quantities.ts";
import { declarationOf } from "../../src/proofs/inputs/input-list.ts";
import { rootOf } from "../../src/proofs/inputs/signal-input.ts";
import { isVerified } from "../../src/proofs/systems/catalog.ts";
import { fileSize } from "../../src/util/bytes.ts";
import { shellWord } from "../../src/util/shell.ts";
import { type ChosenCluster, suggestedCommand } from "../connection/suggested-command.ts";
import { type Fact, facts, type NextStep, nextSteps, note, printView } from "../terminal/view.ts";

export function signalOrigin({
  name,
  equals,
  from,
}: NonNullable<RegisteredCircuit["signals"]>[number]): string {
  return equals === undefined ? `${name} (from the ${from ?? "prover"})` : `${name} (always ${equals})`;
}

/**
 * Returns example arguments for `troika` that submit a task for the circuit.
 * @param publicInputs A sealed task reveals these, so they must come from this machine, not from the cluster.
 */
export function submitExample(circuit: RegisteredCircuit, publicInputs: readonly string[] = []): string {
  const { name, system, artifacts = {}, witness_only, sealed_only } = circuit;
  const guestInput = "parent_elf" in artifacts ? "--after block-1=TASK_ID" : "'{}' --file data=input.bin";
  const input = system === "noir" ? "@Prover.toml" : "@input.json";
  const roots = [...new Set(publicInputs.map(rootOf))].join();
  return [
    `submit ${shellWord(name)} ${"program_vkey" in circuit ? guestInput : input}`,
    ...(witness_only ? ["--file witness=witness.wtns"] : []),
    ...(sealed_only ? ["--seal age1…"] : []),
    ...(sealed_only && roots !== "" ? [`--public ${shellWord(roots)}`] : []),
  ].join(" ");
}

function builtInFacts({ statement, vk_hash, setup }: BuiltInCircuit): readonly Fact[] {
  return [
    ["Signals", statement.map(({ name, meaning }) => `${name}: ${meaning}`)],
    ["Key hash", vk_hash],
    ["Setup", setup],
  ];
}

/** The fields of a registered circuit that the view shows in its own words, or leaves to `--json`. */
const HANDLED_FIELDS: readonly string[] = [
  ...["source", "name", "system", "wrap", "description", "paused", "retired", "sealed_only", "witness_only"],
  ...["inputs", "signals", "binds", "vk_hash", "setup", "max_runtime_ms", "artifacts", "warnings"],
  ...["verifying_key", "request_id"],
];

function registeredFacts(circuit: RegisteredCircuit): readonly Fact[] {
  const { inputs = [], signals = [], max_runtime_ms } = circuit;
  // The other fields depend on the proof system, such as a program's `image_id`.
  const others = Object.entries(circuit).filter(([field]) => !HANDLED_FIELDS.includes(field));
  return [
    ["Inputs", inputs.map(declarationOf).join(", ")],
    ["Signals", signals.map(signalOrigin).join(", ")],
    ["Binds", circuit.binds?.join(", ")],
    ["Time limit", max_runtime_ms !== undefined && duration(max_runtime_ms)],
    ["Key hash", isVerified(circuit.system) && circuit.vk_hash],
    ["Setup", circuit.setup !== "unknown" && circuit.setup],
    ...others.map(
      ([field, value]): Fact => [field, typeof value === "string" ? value : JSON.stringify(value)],
    ),
  ];
}

function filesOf({ artifacts = {} }: RegisteredCircuit): readonly string[] {
  return Object.entries(artifacts).map(([name, { bytes, sha256, url }]) =>
    note(`File ${name}, ${fileSize(bytes)}`, `sha256 ${sha256}`, url),
  );
}

function titleOf(circuit: CircuitResponse): string {
  const { name, source } = circuit;
  if (circuit.source === "registered" && !isVerified(circuit.system))
    return `${name} is an external circuit, whose results Troika doesn't verify.`;
  const system = proofSystemOf(circuit);
  return `${name} is a ${source} circuit${system === undefined ? "" : ` that uses ${system}`}.`;
}

export function printCircuit(circuit: CircuitResponse, cluster: ChosenCluster): void {
  const own = circuit.source === "registered" ? circuit : undefined;
  const name = shellWord(circuit.name);
  const steps: NextStep[] = [];
  if (circuit.paused) steps.push(["resume it", `circuits resume ${name}`]);
  if (circuit.source === "built-in") {
    const { examples = [] } = circuit.input_schema as { readonly examples?: readonly unknown[] };
    for (const example of examples)
      steps.push(["submit an example", `submit ${name} ${shellWord(JSON.stringify(example))}`]);
  } else if (!circuit.retired) steps.push(["submit a task", submitExample(circuit)]);
  steps.push(["list its tasks", `tasks --circuit ${name}`]);
  printView(
    note(
      titleOf(circuit),
      circuit.description,
      circuit.paused && "It is paused, so its tasks are accepted but not assigned.",
      own?.retired && "It is retired, so it accepts no new tasks.",
      own?.sealed_only && "It accepts only sealed tasks.",
      own?.witness_only && "Every task must supply its own witness.",
    ),
    facts(circuit.source === "built-in" ? builtInFacts(circuit) : registeredFacts(circuit)),
    own === undefined ? "" : filesOf(own).join("\n"),
    (own?.warnings ?? []).map((warning) => note(`Warning: ${warning}`)).join("\n"),
    nextSteps(steps.map(([purpose, words]) => [purpose, suggestedCommand(words, cluster)])),
  );
}

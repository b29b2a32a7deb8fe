/**
 * Verifies a task's proof in the browser. The user can tamper with a public input to confirm that
 * verification then fails.
 */

import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { curveOf } from "../../../api/circuit-text.ts";
import type { CircuitResponse } from "../../../api/circuits.ts";
import type { TaskView } from "../../../api/tasks.ts";
import { withCurveOf } from "../../../proofs/systems/circom/named-curve.ts";
import { act } from "../../live/actions.ts";
import { client } from "../../live/session.ts";
import { loadVerifier, verifyHere } from "../../live/verifier.ts";
import { abbreviate, duration } from "../../model/format.ts";
import { forge, signalsOf, uncheckable } from "../../model/tasks/statement.ts";
import type { CheckedProof } from "../../verify.ts";
import { Button, Panel } from "../basics.tsx";
import { Command } from "../command.tsx";
import { restoreFocus } from "../dialog.tsx";
import { Icon } from "../icon.tsx";

interface Props {
  readonly task: TaskView;
  readonly circuit: CircuitResponse;
}

function Line({ good, children }: { readonly good: boolean; readonly children: ComponentChildren }) {
  return (
    <li class={good ? "done" : "failed"}>
      <Icon name={good ? "check" : "cross"} />
      <span>{children}</span>
    </li>
  );
}

function Result({
  task,
  circuit,
  checked,
}: Props & { readonly checked: CheckedProof & { readonly forged: string | undefined } }) {
  const { valid, reason, took_ms, key_hash, context, forged } = checked;
  const contextIndex = signalsOf(circuit).findIndex(({ isContext }) => isContext);
  return (
    <ul class="checks" aria-live="polite">
      <Line good={valid}>
        <strong>{valid ? "Valid" : "Not valid"}</strong>
        {reason !== undefined && `: ${reason}`}, checked in {duration(took_ms)} by this browser
        {forged !== undefined && <small>{forged}</small>}
      </Line>
      <Line good={key_hash === circuit.vk_hash}>
        {key_hash === circuit.vk_hash
          ? `The verifying key belongs to ${circuit.name}`
          : "The verifying key's hash differs from the circuit's"}{" "}
        <code title={key_hash}>{abbreviate(key_hash)}</code>
      </Line>
      {contextIndex >= 0 && (
        <Line good={task.public_inputs?.[contextIndex] === context}>
          {task.public_inputs?.[contextIndex] === context
            ? "The proof's context matches this task, so the proof was made for it"
            : "The proof's context doesn't match this task, so the proof was made for a different one"}
        </Line>
      )}
    </ul>
  );
}

/** Downloads data that is already in memory as a JSON file, so it works offline. */
function save(name: string, content: unknown): void {
  const address = URL.createObjectURL(new Blob([JSON.stringify(content)], { type: "application/json" }));
  const link = document.createElement("a");
  link.href = address;
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(address));
}

/** Whether the cluster generates calldata for a circuit's proofs. */
function hasCalldata(circuit: CircuitResponse): boolean {
  if (circuit.source === "registered" && circuit.system === "noir")
    return String(circuit.target).startsWith("evm");
  return curveOf(circuit) !== undefined;
}

/** Shows the calldata for a verifier contract. */
function Calldata({ task, circuit }: Props) {
  const text = useSignal<string | undefined>(undefined);
  if (!hasCalldata(circuit)) return null;
  const show = () =>
    act("Read the calldata", async () => {
      const options = { file: "calldata", consistency: "stale" } as const;
      text.value = String(await client.peek().tasks.proof(task.task_id, options));
    });
  return (
    <>
      <p class="actions">
        <Button onClick={show}>Calldata for a verifier contract</Button>
      </p>
      {text.value !== undefined && <Command text={text.value} what="the calldata" />}
    </>
  );
}

function Downloads({ task, circuit }: Props) {
  const { protocol } = circuit.verifying_key as { readonly protocol: string };
  // Detect gnark's JSON format, which is used for proofs that snarkjs can't verify.
  const ofGnark = ["Ar", "LRO"].some((field) => field in Object(task.proof));
  const files = {
    "proof.json": withCurveOf(circuit.verifying_key, task.proof),
    "public.json": task.public_inputs,
    "verification_key.json": circuit.verifying_key,
  };
  return (
    <div class="downloads">
      <p class="muted">
        This page and the proof come from the same server. To check the proof without it, save these files and
        {ofGnark ? " verify the proof with gnark and your own key." : " run snarkjs:"}
      </p>
      <p class="actions">
        {Object.entries(files).map(([name, content]) => (
          <Button key={name} onClick={() => save(name, content)}>
            {name}
          </Button>
        ))}
      </p>
      {!ofGnark && (
        <Command
          text={`npx snarkjs ${protocol} verify verification_key.json public.json proof.json`}
          what="the command"
        />
      )}
      <Calldata task={task} circuit={circuit} />
    </div>
  );
}

function Check({ task, circuit }: Props) {
  const forging = useSignal(false);
  const busy = useSignal(false);
  const checked = useSignal<(CheckedProof & { readonly forged: string | undefined }) | undefined>(undefined);
  const problem = useSignal<string | undefined>(undefined);
  useEffect(() => void loadVerifier(), []);

  const inputs = (task.public_inputs ?? []).map(String);
  const forgery = forge(inputs);
  const verify = async (): Promise<void> => {
    // Ignore the click instead of disabling the button, which would lose the keyboard's position.
    if (busy.peek()) return;
    busy.value = true;
    const used = forging.peek() ? forgery : undefined;
    try {
      const result = await verifyHere({
        task_id: task.task_id,
        circuit: circuit.name,
        registered: circuit.source === "registered",
        verifying_key: circuit.verifying_key,
        proof: task.proof,
        public_inputs: used?.public_inputs ?? inputs,
      });
      const name = signalsOf(circuit)[0]?.name;
      const forged = used && `The last digit of ${name} was changed from ${used.from} to ${used.to}.`;
      checked.value = { ...result, forged };
      problem.value = undefined;
    } catch (error) {
      problem.value = error instanceof Error ? error.message : String(error);
    } finally {
      busy.value = false;
      restoreFocus();
    }
  };
  return (
    <>
      <div class="actions">
        <Button tone="primary" icon="check" onClick={verify}>
          Verify
        </Button>
        {forgery !== undefined && (
          <label class="check">
            <input
              type="checkbox"
              checked={forging}
              disabled={busy}
              onChange={({ currentTarget }) => {
                forging.value = currentTarget.checked;
                void verify();
              }}
            />
            Forge it: change one digit
          </label>
        )}
      </div>
      {problem.value !== undefined && <p role="alert">{problem.value}</p>}
      {checked.value !== undefined && <Result task={task} circuit={circuit} checked={checked.value} />}
      <Downloads task={task} circuit={circuit} />
    </>
  );
}

export function ProofCheck({ task, circuit }: Props) {
  const reason = uncheckable(circuit);
  return (
    <Panel title="Check the proof here">
      {reason === undefined ? (
        <Check task={task} circuit={circuit} />
      ) : (
        <>
          <p>{reason}</p>
          <p class="actions">
            <Button onClick={() => save("proof.json", task.proof)}>proof.json</Button>
          </p>
          <Calldata task={task} circuit={circuit} />
        </>
      )}
    </Panel>
  );
}

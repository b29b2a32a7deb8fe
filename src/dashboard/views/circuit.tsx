/** The detail page for a circuit, with its load, public signals, security caveats and files. */

import { isRetired, proofSystemOf } from "../../api/circuit-text.ts";
import type { CircuitResponse } from "../../api/circuits.ts";
import { declarationOf } from "../../proofs/inputs/input-list.ts";
import { isVerified } from "../../proofs/systems/catalog.ts";
import { fileSize } from "../../util/bytes.ts";
import { overview } from "../live/overview.ts";
import { permissions } from "../live/permission.ts";
import { useSlowQuery } from "../live/query.ts";
import { client } from "../live/session.ts";
import { circuitRows } from "../model/circuits.ts";
import { count, duration, sentences } from "../model/format.ts";
import { signalsOf } from "../model/tasks/statement.ts";
import { Copy, Fact, Failure, Id, Loading, Panel } from "../parts/basics.tsx";
import { CircuitTable } from "../parts/circuits/table.tsx";
import { Hidden } from "../parts/hidden.tsx";
import { Icon } from "../parts/icon.tsx";
import { Prose } from "../parts/prose.tsx";
import { backTo, type DetailProps, href } from "../routes.ts";

/** Only this many signals are shown, because a circuit can have thousands. */
const SIGNALS_SHOWN = 32;

function Facts({ circuit }: { readonly circuit: CircuitResponse }) {
  const { vk_hash, setup } = circuit;
  const { max_runtime_ms, artifacts = {}, inputs = [] } = circuit.source === "registered" ? circuit : {};
  const system = proofSystemOf(circuit);
  return (
    <dl class="panel facts">
      {system !== undefined && <Fact name="Proof system">{system}</Fact>}
      <Fact name="Key">
        {circuit.source === "built-in" || isVerified(circuit.system) ? (
          <>
            <Id of={vk_hash} /> <Copy text={vk_hash} what="the hash of the key" />
          </>
        ) : (
          "None, because the circuit is external"
        )}
      </Fact>
      {max_runtime_ms !== undefined && <Fact name="Time limit">{duration(max_runtime_ms)}</Fact>}
      {Object.entries(artifacts).map(([name, file]) => (
        <Fact key={name} name={`File ${name}, ${fileSize(file.bytes)}`}>
          <Id of={file.sha256} /> <Copy text={file.sha256} what={`the SHA-256 of ${name}`} />
        </Fact>
      ))}
      {inputs.length > 0 && (
        <Fact name="Inputs" wide>
          {inputs.map(declarationOf).join(", ")}
        </Fact>
      )}
      {setup !== undefined && (
        <Fact name="Setup" wide>
          {setup}
        </Fact>
      )}
    </dl>
  );
}

function Signals({ circuit }: { readonly circuit: CircuitResponse }) {
  const signals = signalsOf(circuit);
  if (signals.length === 0) return null;
  const more = signals.length - SIGNALS_SHOWN;
  return (
    <Panel title="Public signals" aside={more > 0 && `and ${count(more)} more`}>
      <dl class="facts">
        {signals.slice(0, SIGNALS_SHOWN).map(({ name, meaning }) => (
          <Fact key={name} name={name} wide>
            <Prose text={meaning} />
          </Fact>
        ))}
      </dl>
    </Panel>
  );
}

function Circuit({ id }: DetailProps) {
  const { answer, reload } = useSlowQuery(`circuit/${id}`, (signal) =>
    client.peek().circuits.get(id, { consistency: "stale", inputs: true, signal }),
  );
  const { value: circuit, error } = answer.value;
  const rows = circuitRows(circuit === undefined ? [] : [circuit], overview.value);
  const warnings = (circuit?.source === "registered" && circuit.warnings) || [];
  return (
    <div class="circuit-list">
      <a class="back" href={backTo("circuits")}>
        <Icon name="back" /> Circuits
      </a>
      <header class="head">
        <h1>{id}</h1>
        <a href={href("tasks", undefined, { circuit: id })}>All tasks</a>
        <a href={href("tasks", undefined, { circuit: id, status: "failed" })}>Failed tasks</a>
        {permissions.value.may("submitter") && !isRetired(circuit) && (
          <a href={href("submit", id)}>Submit a task</a>
        )}
      </header>
      {error !== undefined && <Failure error={error} retry={reload} />}
      {circuit === undefined && error === undefined && <Loading />}
      {circuit !== undefined && (
        <>
          {circuit.description !== undefined && (
            <p>
              <Prose text={circuit.description} />
            </p>
          )}
          <CircuitTable rows={rows} changed={reload} />
          {rows[0]?.failing && (
            <p class="note failed">Its recent tasks have failed. {sentences(rows[0].failing)}</p>
          )}
          {warnings.length > 0 && (
            <Panel title="What its proofs do not guarantee" name="caution">
              {warnings.map((warning) => (
                <p key={warning}>
                  <Icon name="warning" />
                  <span>
                    <Prose text={sentences([warning])} />
                  </span>
                </p>
              ))}
            </Panel>
          )}
          <Facts circuit={circuit} />
          <Signals circuit={circuit} />
        </>
      )}
    </div>
  );
}

export function CircuitView({ id }: DetailProps) {
  return permissions.value.mayUse(id) ? <Circuit id={id} /> : <Hidden what={`the circuit ${id}`} />;
}

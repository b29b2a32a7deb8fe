/** The "New task" page, whose form is generated from the selected circuit's schema. */

import { useSignal } from "@preact/signals";
import { ownCircuitsFirst } from "../../api/circuit-text.ts";
import type { CircuitView, RegisteredCircuit } from "../../api/circuits.ts";
import { readCircuits } from "../live/circuits.ts";
import { permissions } from "../live/permission.ts";
import { useQuery } from "../live/query.ts";
import { plural, sentences } from "../model/format.ts";
import { Empty, Fact, Failure, Loading } from "../parts/basics.tsx";
import { SealCommand } from "../parts/command.tsx";
import { Hidden } from "../parts/hidden.tsx";
import { Prose } from "../parts/prose.tsx";
import { Submission } from "../parts/submit/submission.tsx";
import { href, route } from "../routes.ts";

/** Above this many circuits, we show a search box. */
const LINKS_MAX = 12;

function isOpen(circuit: CircuitView): boolean {
  return circuit.source === "built-in" || circuit.retired !== true;
}

function CircuitChoice({
  circuits,
  chosen,
}: {
  readonly circuits: readonly CircuitView[];
  readonly chosen: string | undefined;
}) {
  const search = useSignal("");
  const found = circuits.filter(({ name }) => name.toLowerCase().includes(search.value.toLowerCase().trim()));
  const shown = found.slice(0, LINKS_MAX);
  return (
    <nav class="circuits" aria-label="Circuits">
      {circuits.length > LINKS_MAX && (
        <input
          type="search"
          aria-label="Find a circuit"
          placeholder={`Find one of ${circuits.length} circuits`}
          value={search}
          onInput={({ currentTarget }) => {
            search.value = currentTarget.value;
          }}
        />
      )}
      {shown.map(({ name }) => (
        <a key={name} href={href("submit", name)} aria-current={name === chosen ? "page" : undefined}>
          {name}
        </a>
      ))}
      {found.length > shown.length && (
        <span class="muted">and {plural(found.length - shown.length, "more circuit")}</span>
      )}
      {found.length === 0 && <span class="muted">No circuit has this name.</span>}
    </nav>
  );
}

/** Describes the circuit's trusted setup. Known kinds get an explanation, and others are shown verbatim. */
function Keys({ setup }: { readonly setup: string | undefined }) {
  if (setup === undefined || setup === "unknown") return <p>Their origin is unknown.</p>;
  const meaning = setup.startsWith("dev")
    ? "For development only. The person who made these keys can forge proofs."
    : setup.endsWith("-ceremony")
      ? "Generated in a ceremony. Proofs can be forged only if all participants colluded."
      : undefined;
  return (
    <p>
      {meaning ?? setup}
      {meaning !== undefined && <small>{setup}</small>}
    </p>
  );
}

/** A sidebar with the circuit's public signals and the origin of its keys. */
function About({ circuit }: { readonly circuit: CircuitView }) {
  const signals =
    circuit.source === "built-in"
      ? circuit.statement
      : (circuit.signals ?? []).map(({ name, from, equals }) => ({
          name,
          meaning:
            equals ?? { input: "From the input.", context: "Binds the proof to its task." }[from ?? ""],
        }));
  const warnings = circuit.source === "registered" ? (circuit.warnings ?? []) : [];
  return (
    <aside class="about">
      {signals.length > 0 && (
        <>
          <h2>Public in the proof</h2>
          <dl>
            {signals.map(({ name, meaning }) => (
              <Fact key={name} name={name}>
                <Prose text={meaning ?? "The prover determines it."} />
              </Fact>
            ))}
          </dl>
        </>
      )}
      <h2>Keys</h2>
      <Keys setup={circuit.setup} />
      {warnings.map((warning) => (
        <p key={warning} class="waiting">
          <Prose text={sentences([warning])} />
        </p>
      ))}
    </aside>
  );
}

/** Replaces the form, which would send the private input unencrypted before the cluster could reject it. */
function SealedOnly({ circuit }: { readonly circuit: RegisteredCircuit }) {
  const { name, system } = circuit;
  return (
    <div class="note muted">
      <p>
        <strong>{name} accepts only sealed tasks.</strong> This page can't seal an input, so use the CLI.
      </p>
      <SealCommand task={{ circuit: name, verified: system !== "external" }} />
    </div>
  );
}

function Chosen({
  name,
  circuit,
}: {
  readonly name: string | undefined;
  readonly circuit: CircuitView | undefined;
}) {
  const { mayUse, whyHidden } = permissions.value;
  if (name === undefined) return <Empty title="No circuit accepts this token's tasks">{whyHidden}.</Empty>;
  if (!mayUse(name)) return <Hidden what={`the circuit ${name}`} />;
  if (circuit === undefined || !isOpen(circuit))
    return (
      <Empty title={circuit ? `The circuit ${name} no longer accepts tasks` : `There is no circuit ${name}`}>
        Choose one of the circuits above.
      </Empty>
    );
  return (
    <div class="columns">
      {circuit.source === "registered" && circuit.sealed_only ? (
        <SealedOnly circuit={circuit} />
      ) : (
        <Submission key={circuit.name} circuit={circuit} />
      )}
      <About circuit={circuit} />
    </div>
  );
}

export function SubmitView() {
  const { answer, reload } = useQuery("circuits", readCircuits, () => true);
  const { value: circuits, error } = answer.value;
  const offered = ownCircuitsFirst((circuits ?? []).filter(isOpen));
  const [first] = offered;
  const name = route.value.id ?? first?.name;
  const circuit = circuits?.find((one) => one.name === name);
  return (
    <div class="submit">
      <h1>New task</h1>
      {error !== undefined && circuits === undefined && <Failure error={error} retry={reload} />}
      {error === undefined && circuits === undefined && <Loading />}
      {circuits !== undefined && (
        <>
          <CircuitChoice circuits={offered} chosen={name} />
          <Chosen name={name} circuit={circuit} />
        </>
      )}
    </div>
  );
}

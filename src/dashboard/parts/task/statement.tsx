import { useSignal } from "@preact/signals";
import type { CircuitResponse } from "../../../api/circuits.ts";
import type { TaskView } from "../../../api/tasks.ts";
import { count } from "../../model/format.ts";
import { meaningIn, signalsOf } from "../../model/tasks/statement.ts";
import { Button, Copy, Id, Panel } from "../basics.tsx";
import { Prose } from "../prose.tsx";

/**
 * How many signals to show initially. A circuit can have thousands, which would push the verification panel
 * far down the page.
 */
const SIGNALS_FIRST = 16;

/**
 * Shows the public inputs with their names and descriptions. The private input isn't shown, because the API
 * doesn't return it.
 */
export function Statement({
  task,
  circuit,
}: {
  readonly task: TaskView;
  readonly circuit: CircuitResponse | undefined;
}) {
  const signals = circuit === undefined ? [] : signalsOf(circuit);
  const { public_inputs = [], public_values } = task;
  const all = useSignal(false);
  const shown = all.value ? public_inputs : public_inputs.slice(0, SIGNALS_FIRST);
  return (
    <Panel title="What it proves">
      {circuit?.description !== undefined && (
        <p class="muted">
          <Prose text={circuit.description} />
        </p>
      )}
      <dl class="statement">
        {shown.map((value, i) => {
          const { name, meaning } = signals[i] ?? { name: `signal ${i + 1}`, meaning: "" };
          return (
            <div key={name}>
              <dt>{name}</dt>
              <dd>
                {value === null ? (
                  <span class="muted">known once there is a proof</span>
                ) : (
                  <>
                    <Id of={value} /> <Copy text={value} what={name} />
                  </>
                )}
              </dd>
              <dd class="muted">
                <Prose text={meaningIn({ meaning }, value, task.status === "completed")} />
              </dd>
            </div>
          );
        })}
        {public_values !== undefined && (
          <div>
            <dt>output</dt>
            <dd>
              <Id of={public_values} /> <Copy text={public_values} what="the output" />
            </dd>
            <dd class="muted">The program's output, in hexadecimal.</dd>
          </div>
        )}
      </dl>
      {circuit?.source === "registered" && circuit.signals?.length === 0 && (
        <p class="muted">This circuit has no public signals.</p>
      )}
      {shown.length < public_inputs.length && (
        <Button
          onClick={() => {
            all.value = true;
          }}
        >
          Show all {count(public_inputs.length)} signals
        </Button>
      )}
    </Panel>
  );
}

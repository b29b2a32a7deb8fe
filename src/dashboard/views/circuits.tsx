/** Lists all circuits with their backlogs and workers. */
import { useRef } from "preact/hooks";
import { fileSize } from "../../util/bytes.ts";
import { readCircuits } from "../live/circuits.ts";
import { overview } from "../live/overview.ts";
import { mayAct } from "../live/permission.ts";
import { useQuery } from "../live/query.ts";
import { circuitRows } from "../model/circuits.ts";
import { plural } from "../model/format.ts";
import { Failure, Loading } from "../parts/basics.tsx";
import { CircuitTable } from "../parts/circuits/table.tsx";

/** The minimum interval between fetches of the definitions, which are large and rarely change. */
const READ_MS_MIN = 10_000;

export function CircuitsView() {
  const readAt = useRef(0);
  const { answer, reload } = useQuery(
    "circuits",
    (signal) => {
      readAt.current = Date.now();
      return readCircuits(signal);
    },
    () => Date.now() - readAt.current < READ_MS_MIN,
  );
  const { value, error, stale } = answer.value;
  const backlog = overview.value?.backlog;
  return (
    <div class="circuit-list">
      <header class="head">
        <h1>Circuits</h1>
        {backlog !== undefined && (
          <p class="muted">
            Backlog: {plural(backlog.tasks, "task")}, {fileSize(backlog.bytes)} of inputs
          </p>
        )}
      </header>
      {error !== undefined && <Failure error={error} retry={reload} />}
      {value === undefined && error === undefined && <Loading />}
      {value !== undefined && (
        <div class={stale ? "stale" : undefined}>
          <CircuitTable rows={circuitRows(value, overview.value)} changed={reload} />
        </div>
      )}
      {!mayAct("operator") && (
        <small>To pause or resume a circuit, use a token with the role operator.</small>
      )}
    </div>
  );
}

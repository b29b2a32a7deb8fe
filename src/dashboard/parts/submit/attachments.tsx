/** The form's controls for attaching files. */
import { useId } from "preact/hooks";
import type { RegisteredCircuit } from "../../../api/circuits.ts";
import type { FieldError } from "../../../api/problem.ts";
import { fileSize } from "../../../util/bytes.ts";
import { type Attachment, namesRead, withChosen } from "../../model/attachments.ts";
import { IconButton } from "../basics.tsx";
import { Errors } from "./input.tsx";

export function Attachments({
  all,
  set,
  circuit,
  errors,
}: {
  readonly all: readonly Attachment[];
  readonly set: (next: readonly Attachment[]) => void;
  readonly circuit: RegisteredCircuit;
  readonly errors: readonly FieldError[];
}) {
  const id = useId();
  const read = namesRead(circuit);
  return (
    <fieldset class="group" aria-describedby={id}>
      <legend>
        Files <span class="muted">optional</span>
      </legend>
      <small>
        The prover receives each file under the name that you give it.
        {read.length > 0 && ` The built-in prover reads only a file named ${read.join(" or ")}.`}
      </small>
      <ol class="items">
        {all.map(({ name, file }, nth) => (
          <li key={nth}>
            <input
              class="name"
              aria-label={`Name of ${file.name}`}
              aria-invalid={errors.some(({ pointer }) => pointer === `/files/${name}`)}
              value={name}
              onInput={({ currentTarget }) => set(all.with(nth, { name: currentTarget.value, file }))}
            />
            <span class="field">
              {file.name}, {fileSize(file.size)}
            </span>
            <IconButton
              icon="cross"
              label={`Remove ${file.name}`}
              onClick={() => set(all.toSpliced(nth, 1))}
            />
          </li>
        ))}
      </ol>
      <input
        type="file"
        multiple
        aria-label="Attach files"
        onChange={({ currentTarget }) => {
          void withChosen(all, [...(currentTarget.files ?? [])], circuit).then(set);
          currentTarget.value = "";
        }}
      />
      <Errors of={errors} id={id} />
    </fieldset>
  );
}

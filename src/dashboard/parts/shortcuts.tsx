import { enabled, setEnabled, shortcuts } from "../keys.ts";
import { Dialog } from "./dialog.tsx";

/** A dialog that lists the current keyboard shortcuts and lets the user disable them. */
export function Shortcuts({ close }: { readonly close: () => void }) {
  return (
    <Dialog title="Keyboard shortcuts" close={close} closeLabel="Close">
      <dl class="shortcuts">
        {shortcuts.value.map(({ keys, what }) => (
          <div key={keys}>
            <dt>
              {keys.split(" ").map((key) => (
                <kbd key={key}>{key}</kbd>
              ))}
            </dt>
            <dd>{what}</dd>
          </div>
        ))}
      </dl>
      <label class="check">
        <input
          type="checkbox"
          checked={enabled.value}
          onChange={({ currentTarget }) => setEnabled(currentTarget.checked)}
        />
        Single-key shortcuts
      </label>
    </Dialog>
  );
}

/** A new view begins at its top. Going back or forward returns to where the user was. */
import { useLayoutEffect } from "preact/hooks";

interface Place {
  readonly view: string;
  readonly id: string | undefined;
}

// The browser would restore the position before the view is drawn.
history.scrollRestoration = "manual";

/** The scroll positions, by the id that this module gives to each entry of the browser's history. */
const positions = new Map<string, number>();
let entry = entryOf(history.state) ?? newEntry();
/** Where the next view begins; undefined: the page stays where it is. */
let wanted: number | undefined;

function entryOf(state: unknown): string | undefined {
  return (state as { readonly entry?: string } | null)?.entry;
}

function newEntry(): string {
  const id = crypto.randomUUID();
  history.replaceState({ entry: id }, "");
  return id;
}

/** Must run when the address has changed, and before the page does. */
export function notePosition(from: Place, to: Place): void {
  positions.set(entry, scrollY);
  const known = entryOf(history.state);
  entry = known ?? newEntry();
  // A change of the filter within a view keeps the scroll position.
  const isSame = from.view === to.view && from.id === to.id;
  wanted = known === undefined ? (isSame ? undefined : 0) : (positions.get(known) ?? 0);
}

/** Moves the page after a component has drawn this place. */
export function useScrolling(place: Place): void {
  useLayoutEffect(() => {
    if (wanted !== undefined) scrollTo(0, wanted);
    wanted = undefined;
  }, [place]);
}

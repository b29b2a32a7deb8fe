/**
 * Scrolls to the top when a new view opens, and restores the scroll position on back and forward navigation.
 */
import { useLayoutEffect } from "preact/hooks";

interface Route {
  readonly view: string;
  readonly id: string | undefined;
}

// Restore scroll positions ourselves, because the browser would do it before the view has rendered.
history.scrollRestoration = "manual";

/** Saved scroll positions, keyed by the ID that this module assigns to each browser history entry, and for a list also by its view. */
const positions = new Map<string, number>();
let entry = entryOf(history.state) ?? newEntry();
/** The position to scroll to after the next render, or undefined to leave it unchanged. */
let wanted: number | undefined;

function entryOf(state: unknown): string | undefined {
  return (state as { readonly entry?: string } | null)?.entry;
}

function newEntry(): string {
  // This also runs on a plain HTTP page, which has no `crypto.randomUUID`.
  const id = String(Math.random());
  history.replaceState({ entry: id }, "");
  return id;
}

/**
 * Saves the current scroll position and chooses the next one. Call it after the URL changes, but before the
 * new view renders.
 *
 * @returns Whether the user is returning to an earlier screen.
 */
export function saveScrollPosition(from: Route, to: Route, isBackToList: boolean): boolean {
  positions.set(entry, scrollY);
  if (from.id === undefined) positions.set(from.view, scrollY);
  const known = entryOf(history.state);
  entry = known ?? newEntry();
  // Keep the scroll position if only the filter changed.
  const isSame = from.view === to.view && from.id === to.id;
  const saved = known ?? (isBackToList ? to.view : undefined);
  wanted = saved === undefined ? (isSame ? undefined : 0) : (positions.get(saved) ?? 0);
  return saved !== undefined;
}

/** Applies the pending scroll position once the route has rendered. */
export function useScrolling(route: Route): void {
  useLayoutEffect(() => {
    if (wanted !== undefined) scrollTo(0, wanted);
    wanted = undefined;
  }, [route]);
}

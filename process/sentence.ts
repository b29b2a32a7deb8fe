/**
 * Opening words that are safe to capitalize. Any other word could be the case-sensitive name of a field, file
 * or circuit.
 */
const ORDINARY_START =
  /^(?:an?|all|another|the|there|this|these|that|its?|no|none|not|nothing|only|one|some|too|you|your|can't|cannot|couldn't|task|circuit|worker|replica|file|token) (?!must |has |needs |doesn't )/;

/** Turns a clause, such as the message of an API error, into a sentence. */
export function sentence(clause: string): string {
  const text = clause.replace(ORDINARY_START, (start) => start.charAt(0).toUpperCase() + start.slice(1));
  return /[.?!]$/.test(text) ? text : `${text}.`;
}

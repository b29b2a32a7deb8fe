/** Matches text between backticks, and the paths of the manual's pages. */
const CODE = /`([^`]*)`|\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)/;

/** Renders text from the API, formatting its commands and its references to the manual as code. */
export function Prose({ text }: { readonly text: string }) {
  return text.split(CODE).map((part, i) => (i % 3 === 0 || !part ? part : <code key={`${i}`}>{part}</code>));
}

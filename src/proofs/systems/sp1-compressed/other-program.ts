// The rejection message for a proof that was generated for a different program. The router and the pool both
// match on it, because this error isn't the task's fault.

const REASON = "the proof is of another program than program_vkey";

export function otherProgram(found: string, programVkey: string): string {
  return `${REASON}: its key is ${found}, but program_vkey is ${programVkey}`;
}

/** Extracts this message from `text`, if it is there. Routers before 0.6.0 sent it without the two keys. */
export function otherProgramIn(text: string): string | undefined {
  return text.includes(REASON) ? text.slice(text.indexOf(REASON)) : undefined;
}

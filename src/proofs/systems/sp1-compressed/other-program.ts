// The reason for refusing a proof of another program. The router and the pool both recognise it, because the task is not at fault.

const REASON = "the proof is of another program than program_vkey";

export function otherProgram(found: string, program_vkey: string): string {
  return `${REASON}: its key is ${found}, but program_vkey is ${program_vkey}`;
}

/** Returns this reason if the text has it. Routers before 0.6.0 give it without the keys. */
export function otherProgramIn(text: string): string | undefined {
  return text.includes(REASON) ? text.slice(text.indexOf(REASON)) : undefined;
}

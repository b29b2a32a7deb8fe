/** The name under which a task or a circuit lists a file. */
export const FILE_NAME = /^[a-z][a-z0-9_-]{0,31}$/;

/**
 * Matches an extension like `.json` or `.tar.gz`. It is strict, because it becomes part of a path on a
 * prover's machine.
 */
export const FILE_EXTENSION = /^(?:\.[A-Za-z0-9_-]{1,16}){1,2}$/;

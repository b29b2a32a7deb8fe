/**
 * Yields to the event loop between the steps of a long job. Awaiting a call to a replica isn't enough,
 * because in-process calls bypass the network, and workerd doesn't poll its sockets while any of them are
 * ready to run.
 */
export function yieldToEventLoop(pauseMs = 0): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, pauseMs));
}

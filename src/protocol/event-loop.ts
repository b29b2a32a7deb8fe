/**
 * Yields to the event loop between the steps of a long job. Awaiting a call to a replica isn't enough:
 * in-process calls bypass the network, and workerd doesn't poll its sockets as long as such a call is ready
 * to run.
 */
export function yieldToEventLoop(pauseMs = 0): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, pauseMs));
}

// Decides whether this thread uses the IFMA kernel. The main thread holds the pool's choice, and sends it to
// the other threads with each request. Both kernels work on the same data, so it can differ between requests.

let isOn = false;

export const usesIfma = (): boolean => isOn;

/** Turn the kernel on only after its self-test has passed. */
export function switchIfma(on: boolean): void {
  isOn = on;
}

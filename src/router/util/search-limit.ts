/** Reading a full page takes about 20 ms, so a search normally runs out of time before it runs out of reads. */
const READ_MS_MIN = 5;

/**
 * Limits a search to `ms`, and also limits its reads, because Cloudflare's clock doesn't count computation.
 * Call the returned function after each read. It returns true when the search must end.
 */
export function searchLimit(ms: number): () => boolean {
  const until = Date.now() + ms;
  let readsLeft = ms / READ_MS_MIN;
  return () => --readsLeft <= 0 || Date.now() >= until;
}

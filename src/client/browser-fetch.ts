/** Bundlers for browsers take this file in place of `node-fetch.ts` (`browser` in package.json), so a page downloads none of that. */
import type * as OfNode from "./node-fetch.ts";

export const nodeOptions: typeof OfNode.nodeOptions = () => ({});
export const proxyOf: typeof OfNode.proxyOf = () => undefined;
export const isNodeFetch: typeof OfNode.isNodeFetch = () => false;
export const clusterFetch = (): typeof fetch => fetch.bind(globalThis);

/** Rejects a Node on which Miniflare would crash. Import this first, because Miniflare crashes as it loads. */
const { node } = process.versions;
if (Number.parseInt(node, 10) < 22)
  throw new Error(
    `troika/testing needs Node 22 (from 22.19) or Node 24.5 or later, but this is Node ${node}. Run your tests on a newer Node.`,
  );

export {};

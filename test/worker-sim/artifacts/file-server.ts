/** A local file server that stands in for a bucket, and can drop connections mid-download. */
import { createServer, type IncomingHttpHeaders, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

export interface FileServer {
  readonly url: string;
  readonly requests: { readonly path: string; readonly headers: IncomingHttpHeaders }[];
  readonly files: Map<string, Buffer>;
  /** For each upcoming response, the number of bytes to send before dropping the connection. */
  readonly cuts: number[];
  /** Intercepts requests. Return true if the request was handled, or false to serve the file as usual. */
  answer?: (path: string, response: ServerResponse) => boolean;
  close(): Promise<void>;
}

export async function startFileServer(): Promise<FileServer> {
  const server = createServer((request, response) => {
    const path = request.url ?? "";
    requests.push({ path, headers: request.headers });
    if (started.answer?.(path, response)) return;
    const file = files.get(path);
    if (file === undefined) return void response.writeHead(404).end();
    const start = Number(/^bytes=(\d+)-$/.exec(request.headers.range ?? "")?.[1] ?? 0);
    const range = { "content-range": `bytes ${start}-${file.length - 1}/${file.length}` };
    response.writeHead(start > 0 ? 206 : 200, {
      "content-length": file.length - start,
      ...(start > 0 ? range : {}),
    });
    const cut = cuts.shift();
    if (cut === undefined) return void response.end(file.subarray(start));
    response.write(file.subarray(start, start + cut), () => setTimeout(() => response.destroy(), 20));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const requests: FileServer["requests"] = [];
  const files = new Map<string, Buffer>();
  const cuts: number[] = [];
  const started: FileServer = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    files,
    cuts,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
  return started;
}

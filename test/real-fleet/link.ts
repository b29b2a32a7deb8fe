/** A TCP proxy between one pool and the cluster, used to inject network faults. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

export interface Link {
  readonly url: string;
  target: string;
  /** The number of open WebSockets. */
  readonly sockets: number;
  /**
   * Drops all connections. New ones are dropped too, or receive a proxy's error page if `status` is given.
   */
  cut(status?: number): void;
  mend(): void;
  /** Stops forwarding data on the open WebSockets, without closing either end. */
  silence(): void;
  close(): void;
}

export async function startLink(target: string): Promise<Link> {
  const open = new Set<Socket>();
  const upgraded = new Map<Socket, Socket>();
  let down: { readonly status: number | undefined } | undefined;
  const watched = (socket: Socket): Socket => {
    open.add(socket);
    return socket
      .on("error", () => {})
      .on("close", () => {
        open.delete(socket);
        upgraded.delete(socket);
      });
  };
  const server = createServer({ noDelay: true }, (near) => {
    watched(near);
    if (down !== undefined) {
      const { status } = down;
      const page = `HTTP/1.1 ${status} Proxy\r\ncontent-type: text/html\r\nconnection: close\r\n\r\n<h1>No</h1>`;
      near.once("data", () => (status === undefined ? near.destroy() : near.end(page)));
      return;
    }
    const far = watched(
      connect({ host: "127.0.0.1", port: Number(new URL(link.target).port), noDelay: true }),
    );
    near.pipe(far).pipe(near);
    far.on("data", (chunk) => String(chunk).startsWith("HTTP/1.1 101") && upgraded.set(near, far));
    far.on("error", () => near.destroy());
    near.on("close", () => far.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const link: Link = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    target,
    get sockets() {
      return upgraded.size;
    },
    cut(status) {
      down = { status };
      for (const socket of open) socket.destroy();
    },
    mend() {
      down = undefined;
    },
    silence() {
      for (const socket of [...upgraded].flat()) socket.unpipe();
    },
    close() {
      server.close();
      link.cut();
    },
  };
  return link;
}

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

/** A TCP proxy on loopback that delays the bytes of both directions, and keeps their order. */
export class DelayProxy {
  delayMs = 0;
  /** The port that new connections are forwarded to. */
  targetPort = 0;
  readonly #sockets = new Set<Socket>();
  readonly #server: Server = createServer({ noDelay: true }, (incoming) => {
    const outgoing = connect({ host: "127.0.0.1", port: this.targetPort, noDelay: true });
    this.#forward(incoming, outgoing);
    this.#forward(outgoing, incoming);
  });

  /** @returns its port */
  async listen(): Promise<number> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return (this.#server.address() as AddressInfo).port;
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server.close(), "close");
  }

  #forward(from: Socket, to: Socket): void {
    const queued: Buffer[] = [];
    const sendOldest = (): void => void to.write(queued.shift() as Buffer);
    this.#sockets.add(from);
    from.on("data", (bytes: Buffer) => {
      queued.push(bytes);
      if (this.delayMs === 0) sendOldest();
      else setTimeout(sendOldest, this.delayMs);
    });
    // An error closes the socket, and with it the other.
    from.on("error", () => {});
    from.on("close", () => {
      this.#sockets.delete(from);
      to.destroy();
    });
  }
}

import { connect, type Socket } from "node:net";
import {
  type ConnectionOptions,
  errors,
  NatsConnectionImpl,
  setTransportFactory,
} from "@nats-io/transport-node";
import { NodeTransport, nodeResolveHost } from "@nats-io/transport-node/lib/node_transport.js";
import { MessageReader, type MessageSink } from "./message-reader.ts";

interface DirectOptions extends ConnectionOptions {
  readonly onMessage: MessageSink["onMessage"];
}

/** All plain sockets read into this buffer, and each read is consumed before the next. */
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024);

/** Connects like the client's own `connect`, but passes all messages to `onMessage` (ADR 61). */
export async function connectDirect(options: DirectOptions): Promise<NatsConnectionImpl> {
  if ([options.servers ?? []].flat().some((url) => /^wss?:\/\//.test(url)))
    throw errors.InvalidArgumentError.format("servers", "cannot be WebSocket URLs");
  setTransportFactory({ factory: () => new DirectTransport(), dnsResolveFn: nodeResolveHost });
  return (await NatsConnectionImpl.connect(options)) as NatsConnectionImpl;
}

/**
 * The NATS client's socket transport, with a short path for messages. They skip the readable stream, the
 * client's asynchronous iterator and its parser, which receives only the control lines.
 */
class DirectTransport extends NodeTransport {
  #reader: MessageReader | undefined;

  override dial({ hostname, port }: { hostname: string; port: number }): Promise<Socket> {
    return new Promise((resolve, reject) => {
      const callback = (length: number): boolean => {
        // The client's handshake listens for `data`. After it, a TLS socket takes over the reads.
        if (this.#reader === undefined) socket.emit("data", Buffer.from(readBuffer.subarray(0, length)));
        else this.#read(readBuffer, length);
        return true;
      };
      const socket = connect({
        host: hostname,
        port,
        noDelay: true,
        onread: { buffer: readBuffer, callback },
      });
      socket.on("error", reject);
      socket.once("connect", () => resolve(socket));
    });
  }

  override setupHandlers(): void {
    super.setupHandlers();
    const { onMessage } = this.options as DirectOptions;
    const onControl = (line: Uint8Array): void => {
      this.yields.push(line);
      this.signal.resolve();
    };
    this.#reader = new MessageReader({ onMessage, onControl });
    this.socket.removeAllListeners("data");
    this.socket.on("data", (chunk: Buffer) => this.#read(chunk, chunk.length));
  }

  #read(chunk: Buffer, length: number): void {
    if (this.#reader?.push(chunk, length) === false)
      void this.close(new Error("the NATS server sent a malformed message"));
  }

  /** A failed write needs no callback, because it closes the socket. */
  override send(frame: Uint8Array): void {
    if (!this.isClosed) this.socket?.write(frame);
  }
}

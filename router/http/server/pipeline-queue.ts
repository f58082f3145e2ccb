import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { UnreadResponses } from "./unread.ts";

/** The cost of a queued request: about 4 KiB of objects, on a heap that grows to four times its live size. */
const requestBytes = 16 * 1024;

/**
 * Serves the pipelined requests of a connection one at a time, because a request after a write may depend on
 * it (RFC 9112, 9.3.2).
 */
export class PipelineQueue {
  readonly #last = new WeakMap<Socket, ServerResponse>();
  readonly #unread: UnreadResponses;

  /** @param unread - accounts for the requests that wait */
  constructor(unread: UnreadResponses) {
    this.#unread = unread;
  }

  /**
   * Calls `serve` after all earlier responses on the connection have been sent, or never if the connection
   * closes first.
   */
  enqueue({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
    const before = this.#last.get(socket);
    this.#last.set(socket, response);
    if (before === undefined || before.writableFinished) {
      serve();
      return;
    }
    this.#unread.add(socket, requestBytes);
    before.once("close", () => {
      this.#unread.remove(socket, requestBytes);
      // After a response with `Connection: close` no further request may be served (RFC 9112, 9.6).
      if (socket.writable) serve();
    });
  }
}

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { UnreadAnswers } from "./unread.ts";

/** What a request costs while it waits: about 4 KiB of objects, on a heap that grows to four times what is alive. */
const requestBytes = 16 * 1024;

/**
 * Requests that came on one connection without waiting for answers are served one after the other: what comes behind a
 * write may count on it (RFC 9112, 9.3.2).
 */
export class Turns {
  readonly #last = new WeakMap<Socket, ServerResponse>();
  readonly #unread: UnreadAnswers;

  /** @param unread - accounts for the requests that wait */
  constructor(unread: UnreadAnswers) {
    this.#unread = unread;
  }

  /** Runs `serve` once all before it on its connection is answered, or never, should the connection end. */
  take({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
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

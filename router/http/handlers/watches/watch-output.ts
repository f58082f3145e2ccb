import type { Clock } from "#runtime";
import type { Problem } from "../../api/problem.ts";
import type { ServerExchange } from "../../server/server-exchange.ts";
import { stalledMs } from "../../server/unread.ts";

/** How long a client has to read the rest of an ended stream before it is disconnected. */
const lingerMs = 5_000;

export interface OutputListener {
  /** The client has gone, or has cancelled the watch. */
  closed(): void;
  /** The client has read most of what was written. */
  drained(): void;
  /** The client has closed its side of the connection, but may still read. */
  clientEnded(): void;
  /** The watch's token has ended or lost a permission (R83). */
  tokenEnded(problem: Problem): void;
}

/** What carries the events of one watch: a response of its own, or a share of a channel (ADR 72). */
export interface WatchOutput {
  /** Bytes that were written but that the client has not read yet. */
  readonly unreadBytes: number;
  /** The part of them that takes this process's memory, at most. */
  readonly bufferedBytes: number;
  /** Must be called first. */
  listen(listener: OutputListener): void;
  /**
   * Sends the head, checks the token again, and sends the first event, all in one packet.
   * @returns false if no more events can follow
   */
  open(head: string, event: string): boolean;
  write(event: string): void;
  /** Writes text that does not count towards a byte rate. */
  heartbeat(text: string): void;
  end(event: string): void;
  /** While the server pauses the watch, the silence must not count against the client. */
  setPaused?(isPaused: boolean): void;
}

/** The output of a watch that has an HTTP response of its own. */
export class ResponseOutput implements WatchOutput {
  readonly #exchange: ServerExchange;
  readonly #clock: Clock;
  #onClientEnd = (): void => {};

  constructor(exchange: ServerExchange, clock: Clock) {
    this.#exchange = exchange;
    this.#clock = clock;
  }

  get unreadBytes(): number {
    return this.#exchange.response.writableLength;
  }

  get bufferedBytes(): number {
    return this.unreadBytes;
  }

  listen(listener: OutputListener): void {
    const { response } = this.#exchange;
    response.once("close", () => listener.closed());
    response.on("error", () => listener.closed());
    response.on("drain", () => listener.drained());
    this.#exchange.onTokenEnd = (problem) => listener.tokenEnded(problem);
    this.#onClientEnd = () => listener.clientEnded();
  }

  open(head: string, event: string): boolean {
    const exchange = this.#exchange;
    const { method, response } = exchange;
    const { socket } = response;
    socket?.cork();
    const isOpen = exchange.open(200, head) && !response.writableEnded;
    exchange.whenClientEnds(this.#onClientEnd);
    if (isOpen && method !== "HEAD") exchange.write(event);
    socket?.uncork();
    if (isOpen && method === "HEAD") response.end();
    return isOpen && method !== "HEAD";
  }

  write(event: string): void {
    this.#exchange.write(event);
  }

  heartbeat(text: string): void {
    this.#exchange.response.write(text);
  }

  end(event: string): void {
    const { response } = this.#exchange;
    response.end(event);
    const cancel = this.#clock.after(lingerMs, () => response.destroy());
    response.once("close", cancel);
  }

  setPaused(isPaused: boolean): void {
    this.#exchange.response.socket?.setTimeout?.(isPaused ? 0 : stalledMs);
  }
}

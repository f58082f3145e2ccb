import type { Router } from "#router/routing";

/** Asks a router something that has one answer. */
export type RouterRequest<T> = (router: Router, done: (answer: T) => void) => void;

/** A router, a node's or a stateless one, as a client below HTTP calls it. */
export interface Endpoint {
  readonly name: string;
  /** Changes whenever the process behind it dies or sleeps: what was asked before may go unanswered. */
  readonly disturbances: number;
  readonly alive: boolean;
  /** Stopped for a while: calls to it wait in its socket. */
  readonly paused: boolean;
  /** `done` hears undefined when the connection breaks. */
  request<T>(send: RouterRequest<T>, done: (answer: T | undefined) => void): void;
}

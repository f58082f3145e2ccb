/** Holds the first error, and delivers it to a handler that is registered before or after it. */
export class Latch {
  #error: Error | undefined;
  #handler: ((error: Error) => void) | undefined;

  readonly raise = (error: Error): void => {
    if (this.#error !== undefined) return;
    this.#error = error;
    this.#handler?.(error);
  };

  listen(handler: (error: Error) => void): void {
    this.#handler = handler;
    if (this.#error !== undefined) handler(this.#error);
  }
}

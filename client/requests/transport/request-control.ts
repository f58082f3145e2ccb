/** The part of an `AbortSignal` that a transport uses. */
export interface Signal extends Pick<AbortSignal, "aborted" | "reason"> {
  addEventListener(type: "abort", listener: () => void): void;
}

/** The part of an `AbortController` that ends one HTTP request. */
export interface Control extends Pick<AbortController, "abort"> {
  readonly signal: Signal;
}

/**
 * A controller that is its own signal. In Node, an `AbortSignal` with a listener takes a tenth of the CPU
 * time of a call, and only `fetch` needs one.
 */
class PlainControl implements Control, Signal {
  aborted = false;
  reason: unknown;
  readonly signal: Signal = this;
  readonly #listeners: (() => void)[] = [];

  addEventListener(_type: "abort", listener: () => void): void {
    this.#listeners.push(listener);
  }

  abort(reason?: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    for (const listener of this.#listeners) listener();
  }
}

export function newControl(): Control {
  return new PlainControl();
}

/** Converts a request for `fetch`, which accepts no other signal than an `AbortSignal`. */
export function withAbortSignal(init: { readonly signal: Signal }): RequestInit {
  return { ...init, signal: abortSignalOf(init.signal) };
}

function abortSignalOf(signal: Signal): AbortSignal {
  if (signal instanceof AbortSignal) return signal;
  const control = new AbortController();
  const abort = (): void => control.abort(signal.reason);
  if (signal.aborted) abort();
  else signal.addEventListener("abort", abort);
  return control.signal;
}

import { useRef, useState } from "preact/hooks";
import { type Call, KvorumError } from "#client";
import { defaultSeams } from "#client/internal";

/** The options of a call that the server must recognise if the user repeats it. */
export interface Once extends Call {
  readonly idempotencyKey: string;
}

export interface Action {
  readonly isBusy: boolean;
  /** Set if the last run failed. */
  readonly error: unknown;
  /** @param subject - names the change and its arguments, if they can differ between runs */
  readonly run: (work: (once: Once) => Promise<unknown>, subject?: string) => void;
}

/**
 * Tracks a change that the user requested. While its outcome is unknown, a repeat gets the same idempotency
 * key; otherwise it could fail against its own write (R22).
 */
export function useAction(): Action {
  const [state, setState] = useState<{ isBusy: boolean; error?: unknown }>({ isBusy: false });
  const inDoubt = useRef<{ subject: string; once: Once } | undefined>(undefined);
  const run: Action["run"] = (work, subject = "") => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    const earlier = inDoubt.current?.subject === subject ? inDoubt.current : undefined;
    const once = earlier?.once ?? { idempotencyKey: defaultSeams.hex(16) };
    work(once).then(
      () => {
        inDoubt.current = undefined;
        setState({ isBusy: false });
      },
      (error: unknown) => {
        // A repeat that was not applied says nothing about the first attempt.
        inDoubt.current = isInDoubt(error) ? { subject, once } : earlier;
        setState({ isBusy: false, error });
      },
    );
  };
  return { isBusy: state.isBusy, error: state.error, run };
}

export function isInDoubt(error: unknown): boolean {
  return KvorumError.is(error) && error.outcome === "unknown";
}

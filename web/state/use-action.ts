import { useState } from "preact/hooks";

export interface Action {
  readonly isBusy: boolean;
  /** Set if the last run failed. */
  readonly error: unknown;
  readonly run: (work: () => Promise<unknown>) => void;
}

/** Tracks a change that the user requested. */
export function useAction(): Action {
  const [state, setState] = useState<{ isBusy: boolean; error?: unknown }>({ isBusy: false });
  const run = (work: () => Promise<unknown>): void => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    work().then(
      () => setState({ isBusy: false }),
      (error: unknown) => setState({ isBusy: false, error }),
    );
  };
  return { isBusy: state.isBusy, error: state.error, run };
}

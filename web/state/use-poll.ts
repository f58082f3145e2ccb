import { useEffect, useRef, useState } from "preact/hooks";

export interface Polled<T> {
  /** The last result, which a later failure does not discard. */
  readonly data: T | undefined;
  /** Set if the last load failed. */
  readonly error: unknown;
  /** Loads again at once. */
  readonly refresh: () => void;
}

interface State<T> {
  readonly key: string | undefined;
  readonly data?: T | undefined;
  readonly error?: unknown;
}

/**
 * Loads a value, and again after each pause. Loads never overlap, and a hidden tab loads nothing.
 * @param key - identifies what is loaded: a change discards the value, and undefined loads nothing
 * @param pauseMs - may depend on the last value. Without a pause, the value is loaded only once.
 */
export function usePoll<T>(
  key: string | undefined,
  load: (previous: T | undefined) => Promise<T>,
  pauseMs?: number | ((data: T | undefined) => number | undefined),
): Polled<T> {
  const [state, setState] = useState<State<T>>({ key });
  const latest = useRef({ load, pauseMs, refresh: () => {} });
  Object.assign(latest.current, { load, pauseMs });

  useEffect(() => {
    if (key === undefined) return;
    let data: T | undefined;
    let timer: number | undefined;
    let isDue = true;
    let isLoading = false;
    let isStopped = false;
    const run = async (): Promise<void> => {
      if (!isDue || isLoading || isStopped || document.hidden) return;
      clearTimeout(timer);
      isDue = false;
      isLoading = true;
      let error: unknown;
      try {
        data = await latest.current.load(data);
      } catch (thrown) {
        error = thrown;
      }
      isLoading = false;
      if (isStopped) return;
      setState({ key, data, error });
      const pause = isDue ? 0 : latest.current.pauseMs;
      const ms = typeof pause === "function" ? pause(data) : pause;
      if (ms !== undefined) timer = window.setTimeout(refresh, ms);
    };
    const wake = (): void => void run();
    const refresh = (): void => {
      isDue = true;
      wake();
    };
    latest.current.refresh = refresh;
    document.addEventListener("visibilitychange", wake);
    wake();
    return () => {
      isStopped = true;
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", wake);
      setState({ key: undefined });
    };
  }, [key]);

  const { data, error } = state.key === key ? state : { data: undefined, error: undefined };
  return { data, error, refresh: () => latest.current.refresh() };
}

/** Loads a value again when `version` changes, and keeps showing the old one meanwhile. */
export function useRefresh({ refresh }: Polled<unknown>, version: number): void {
  const seen = useRef(version);
  useEffect(() => {
    if (seen.current !== version) refresh();
    seen.current = version;
  }, [version]);
}

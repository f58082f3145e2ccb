/** The program around the cluster, on the real event loop. Timers are taken as they are now: tests replace them. */
const { setImmediate, setTimeout, performance } = globalThis;

export type Fetch = typeof globalThis.fetch;

export interface RealWorld {
  /** Comes back when promises and streams have had their turn. */
  readonly turn: () => Promise<void>;
  /** @param keepsAlive - the process waits for it */
  readonly sleep: (ms: number, keepsAlive: boolean) => Promise<void>;
  /** Monotonic. */
  readonly nowMs: () => number;
  /** Since 1970, as the program sees it. */
  readonly wallMs: () => number;
}

export const realWorld: RealWorld = {
  turn: () => new Promise((resolve) => setImmediate(resolve)),
  sleep: (ms, keepsAlive) =>
    new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      if (!keepsAlive) timer.unref();
    }),
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
};

/** @throws Error where a test has replaced what the HTTP server moves on by: nothing would ever be answered */
export function requireRealSetImmediate(): void {
  if (globalThis.setImmediate === setImmediate) return;
  const way = 'vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"] })';
  throw new Error(`the test cluster needs the real setImmediate: fake other timers alone, as by ${way}`);
}

/** So that the same tests can be run with other seeds, and again with one that failed. */
export function environmentSeed(): number | undefined {
  const seed = process.env["KVORUM_TEST_SEED"];
  return seed === undefined || seed === "" ? undefined : Number(seed);
}

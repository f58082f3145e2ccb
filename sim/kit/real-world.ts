/** The real timers, captured at import because tests may replace the globals with fakes. */
const { queueMicrotask, setImmediate, setTimeout, performance } = globalThis;

export type Fetch = typeof globalThis.fetch;

export interface RealWorld {
  /** Resolves after one event loop iteration, when pending promises and streams have run. */
  readonly turn: () => Promise<void>;
  /** @param keepsAlive - whether the timer keeps the process alive */
  readonly sleep: (ms: number, keepsAlive: boolean) => Promise<void>;
  /** Monotonic. */
  readonly nowMs: () => number;
  /** The wall time in ms since the Unix epoch, as the test sees it. */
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

/** The HTTP server needs the first to start, and the second to respond. */
const schedulers = { queueMicrotask, setImmediate };

/** @throws Error if a test has faked that function, so that the cluster would hang */
export function requireReal(name: "queueMicrotask" | "setImmediate"): void {
  if (globalThis[name] === schedulers[name]) return;
  const inVitest = 'vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"] })';
  const inJest = 'jest.useFakeTimers({ doNotFake: ["setImmediate", "nextTick", "queueMicrotask"] })';
  throw new Error(
    `the test cluster needs the real ${name}; fake only other timers, for example: ${inVitest} or ${inJest}`,
  );
}

/** Reads the default seed from the environment, so that a suite can try other seeds and replay a failure. */
export function environmentSeed(): number | undefined {
  const seed = process.env["KVORUM_TEST_SEED"];
  return seed === undefined || seed === "" ? undefined : Number(seed);
}

/** A shard rejects writes after the year 2112, and a test needs time to advance. */
const startMsMax = Date.UTC(2100, 0);

/**
 * @returns the time at which a cluster starts, in ms since the Unix epoch; by default the present
 * @throws TypeError if it is not a valid date
 */
export function startMsOf(startTime: Date | undefined): number {
  if (startTime === undefined) return realWorld.wallMs();
  const startMs = startTime instanceof Date ? startTime.getTime() : 0;
  if (startMs > 0 && startMs <= startMsMax) return startMs;
  throw new TypeError(`startTime must be a Date after 1970 and up to 2100, not ${String(startTime)}`);
}

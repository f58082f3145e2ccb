/**
 * The injected dependencies for time, randomness and logging, and a few helpers that every module needs. Code
 * takes these dependencies as arguments, so that the simulator can run production code under a virtual clock
 * and a seed (R37).
 * @module
 */
export { type Cancel, type Clock, realClock } from "./clock.ts";
export { EarliestTimer } from "./earliest-timer.ts";
export { caughtExceptions, reportException } from "./exceptions.ts";
export { FairQueue, type Queued } from "./fair-queue.ts";
export { fnv1a, fnv1aText, fnvBasis } from "./fnv.ts";
export { IdleSampler } from "./idle-sampler.ts";
export { InvariantError, invariant, setViolationHandler, unreachable } from "./invariant.ts";
export { jittered } from "./jitter.ts";
export { type Logger, silentLogger } from "./logger.ts";
export { addCount, setNewest } from "./maps.ts";
export { untilNextMultiple } from "./next-multiple.ts";
export { Pace } from "./pace.ts";
export { partitionPoint } from "./partition-point.ts";
export { plural } from "./plural.ts";
export { pushed } from "./pushed.ts";
export { cryptoRandom, type Random, seededRandom } from "./random.ts";
export { fitsReserve, Places, reserveShare } from "./reserve.ts";
export { rounded } from "./rounded.ts";
export { parseSavedJson } from "./saved-json.ts";
export { type StepAttempt, type StepLimits, StepTimeout } from "./step-timeout.ts";
export { TextError } from "./text-error.ts";
export { VirtualClock } from "./virtual-clock.ts";
export { Waiters } from "./waiters.ts";
export { type Job, type Permit, WorkQueue } from "./work-queue.ts";

import type { Cancel, Clock } from "./clock.ts";

/** Shared timers of one clock are due at multiples of this interval. */
const gridMs = 50;

interface Slot {
  readonly tasks: Set<() => void>;
  readonly cancel: Cancel;
}

/** The shared timers of one clock. Its origin is arbitrary, so different nodes do not tick together. */
interface Grid {
  readonly originMs: number;
  readonly slots: Map<number, Slot>;
}

const grids = new WeakMap<Clock, Grid>();

/**
 * Like `clock.after`, but up to 25 ms early or late, so that periodic tasks share a wake-up of the thread. A
 * wake-up costs more than most such tasks. A delay below 50 ms is exact.
 * @param run - gets the time at which it was due
 */
export function afterAbout(clock: Clock, delayMs: number, run: (dueMs: number) => void): Cancel {
  const nowMs = clock.nowMs();
  if (delayMs < gridMs) return clock.after(delayMs, () => run(nowMs + delayMs));
  const { originMs, slots } = grids.get(clock) ?? newGrid(clock, nowMs);
  const index = Math.round((nowMs + delayMs - originMs) / gridMs);
  const dueMs = originMs + index * gridMs;
  const slot = slots.get(index) ?? newSlot(clock, slots, index, dueMs - nowMs);
  const task = (): void => run(dueMs);
  slot.tasks.add(task);
  return () => {
    if (!slot.tasks.delete(task) || slot.tasks.size > 0 || slots.get(index) !== slot) return;
    slots.delete(index);
    slot.cancel();
  };
}

function newGrid(clock: Clock, originMs: number): Grid {
  const grid: Grid = { originMs, slots: new Map() };
  grids.set(clock, grid);
  return grid;
}

function newSlot(clock: Clock, slots: Grid["slots"], index: number, delayMs: number): Slot {
  const tasks = new Set<() => void>();
  const cancel = clock.after(delayMs, () => {
    slots.delete(index);
    // A task that an earlier one cancels is no longer in the set.
    for (const task of tasks) task();
  });
  const slot: Slot = { tasks, cancel };
  slots.set(index, slot);
  return slot;
}

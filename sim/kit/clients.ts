import type { KvorumOptions, Seams } from "#client";
import type { Random, VirtualClock } from "#runtime";
import type { PausedTime } from "./paused-time.ts";
import type { Fetch } from "./real-world.ts";
import type { TimeDriver } from "./time-driver.ts";

export interface ClientWorld {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly pausedTime: PausedTime;
  readonly time: TimeDriver;
  readonly workers: Seams["workers"];
  readonly fetch: Fetch;
}

/** Options that run a client on the cluster's clock, so that its timeouts and back-off take no real time. */
export function clientOptions({ clock, pausedTime, random, time, ...world }: ClientWorld): KvorumOptions {
  const seams: Partial<Seams> = {
    fetch: world.fetch,
    nowMs: () => pausedTime.activeMs(),
    wallMs: () => clock.wallMicros() / 1_000,
    after(delayMs, run, isAwaited = false) {
      const end = isAwaited ? time.begin() : () => {};
      const cancel = pausedTime.after(delayMs, () => {
        time.noteActivity();
        end();
        run();
      });
      return () => {
        cancel();
        end();
      };
    },
    soon: undefined,
    onCallback: () => time.follow(),
    workers: world.workers,
    hex: (bytes) => Array.from({ length: bytes }, () => hexByte(random.below(256))).join(""),
  };
  return { fetch: world.fetch, seams };
}

function hexByte(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}

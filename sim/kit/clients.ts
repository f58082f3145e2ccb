import type { KvorumOptions, Seams } from "#client";
import type { Random, VirtualClock } from "#runtime";
import type { Nights } from "./paused-time.ts";
import type { Fetch } from "./real-world.ts";
import type { Pace } from "./time-driver.ts";

export interface ClientWorld {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly nights: Nights;
  readonly pace: Pace;
  readonly fetch: Fetch;
}

/** A client that lives in the cluster's time, so that its timeouts and pauses take none of the program's. */
export function clientOptions({ clock, nights, random, pace, ...world }: ClientWorld): KvorumOptions {
  const seams: Partial<Seams> = {
    nowMs: () => nights.awakeMs(),
    wallMs: () => clock.wallMicros() / 1_000,
    after(delayMs, run, isAwaited = false) {
      const end = isAwaited ? pace.begin() : () => {};
      const cancel = nights.after(delayMs, () => {
        pace.stir();
        end();
        run();
      });
      return () => {
        cancel();
        end();
      };
    },
    hex: (bytes) => Array.from({ length: bytes }, () => hexByte(random.below(256))).join(""),
  };
  return { fetch: world.fetch, seams };
}

function hexByte(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}

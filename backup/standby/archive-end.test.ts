import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import type { Environment } from "../base/environment.ts";
import { catchUp } from "./archive-end.ts";
import type { Status } from "./state.ts";

const start = 1_772_366_400_000_000;

/** What the standby reports this many ms after the start. Times are in ms after the start too. */
type Script = (ms: number) => { position: number; end: number; contactMs: number; readMs?: number };

/** Runs `catchUp` against a standby that follows a script. The store never responds. */
async function run(script: Script, until?: number) {
  const clock = new VirtualClock();
  const startMs = clock.nowMs();
  const micros = (ms: number): number => start + ms * 1_000;
  const statusNow = (): Status => {
    const ms = clock.nowMs() - startMs;
    const { position, end, contactMs, readMs = contactMs } = script(ms);
    const times = { end: micros(end), restorable_end: micros(end), last_write: micros(position) };
    return {
      ...{ state: "following", serial: 1, time: micros(ms), revision: micros(position) },
      position: { id: "p", serial: 1, phase: "following", time: micros(position) },
      contact: {
        age_ms: ms - contactMs,
        archive: { location: "s3://b/p", ...times, read_age_ms: ms - readMs },
      },
    };
  };
  const context = {
    clock,
    cluster: { open: () => ({ json: async () => statusNow() }) },
    sleep: async (ms: number) => clock.advance(ms),
    log: () => {},
  } as unknown as Environment;
  const openStore = (): Promise<never> => new Promise(() => clock.advance(60_000));
  const options = {
    location: undefined,
    openStore,
    untilMicros: until === undefined ? until : micros(until),
  };
  const { status, warnings } = await catchUp(context, statusNow(), options);
  return { position: ((status.position?.time ?? 0) - start) / 1_000, warnings: warnings.join() };
}

/** A contact every 2 s; the last one before the start is 1 s old. */
const contactAt = (ms: number): number => Math.floor((ms + 1_000) / 2_000) * 2_000 - 1_000;

it("waits for a look at the archive after its start, and then until the standby has that end (R94)", async () => {
  const script: Script = (ms) => ({
    position: ms < 4_000 ? -90_000 : -60_000,
    end: ms < 1_000 ? -90_000 : -60_000,
    contactMs: contactAt(ms),
  });
  expect(await run(script)).toEqual({ position: -60_000, warnings: "" });
});

it("ends its wait while the primary writes, and warns unless --until covers those writes (R94)", async () => {
  const script: Script = (ms) => ({
    position: ms - 3_000,
    end: contactAt(ms) - 500,
    contactMs: contactAt(ms),
  });
  expect(await run(script)).toEqual({
    position: 500,
    warnings: expect.stringContaining("may still accept writes"),
  });
  expect((await run(script, 500)).warnings).toBe("");
});

it.each<[string, Script]>([
  ["has just died", () => ({ position: -60_000, end: -60_000, contactMs: -100 })],
  [
    "cannot reach the store",
    (ms) => ({ position: -60_000, end: -60_000, contactMs: contactAt(ms), readMs: -100 }),
  ],
  ["applies nothing", (ms) => ({ position: -60_000, end: -50_000, contactMs: contactAt(ms) })],
])("gives up with a warning if the replayer %s, and the store does not respond (R94)", async (_, script) => {
  expect((await run(script)).warnings).toMatch(/will be lost: .* could not be read within 10 s/);
});

import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import type { Environment } from "../base/environment.ts";
import { catchUp } from "./archive-end.ts";
import type { Status } from "./state.ts";

const start = 1_772_366_400_000_000;

/** What the standby reports this many ms after the start. Times are in ms after the start too. */
type Script = (ms: number) => {
  position: number;
  end: number;
  contactMs: number;
  readMs?: number;
  writeMs?: number;
};

/** Runs `catchUp` against a standby that follows a script. The store never responds. */
async function run(script: Script, until?: number) {
  const clock = new VirtualClock();
  const startMs = clock.nowMs();
  const micros = (ms: number): number => start + ms * 1_000;
  const statusNow = (): Status => {
    const ms = clock.nowMs() - startMs;
    const { position, end, contactMs, readMs = contactMs, writeMs = position } = script(ms);
    const times = { end: micros(end), restorable_end: micros(end), last_write: micros(writeMs) };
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
  const status = await catchUp(context, statusNow(), options);
  return { position: ((status.position?.time ?? 0) - start) / 1_000, ms: clock.nowMs() - startMs };
}

/** A contact every 2 s; the last one before the start is 1 s old. */
const contactAt = (ms: number): number => Math.floor((ms + 1_000) / 2_000) * 2_000 - 1_000;

it("waits for a look at the archive after its start, and then until the standby has that end (R94)", async () => {
  const script: Script = (ms) => ({
    position: ms < 4_000 ? -90_000 : -60_000,
    end: ms < 1_000 ? -90_000 : -60_000,
    contactMs: contactAt(ms),
  });
  expect(await run(script)).toMatchObject({ position: -60_000 });
});

/** A primary that writes until `lastMs`. Its archive's times are `lagMs` before the standby's clock. */
const writing =
  (lastMs: number, lagMs = 500): Script =>
  (ms) => {
    const end = contactAt(ms) - lagMs;
    return { position: end, end, contactMs: contactAt(ms), writeMs: Math.min(end, lastMs) };
  };

it.each([
  ["", 500, undefined],
  [", although its archive lags", 60_000, undefined],
  [", although --until is reached", 500, -2_000],
])("ends its wait, and needs --force, if the primary keeps writing%s (R94)", async (_, lagMs, until) => {
  await expect(run(writing(Infinity, lagMs), until)).rejects.toThrow(/still accepts writes.*--force/s);
});

it("waits until the primary has stopped writing, unless --until covers its writes (R94)", async () => {
  expect((await run(writing(5_000))).ms).toBeGreaterThanOrEqual(20_000);
  expect((await run(writing(-2_000), -1_500)).ms).toBeLessThan(10_000);
});

it("ends its wait for a stopped primary whose clock was an hour ahead (R94)", async () => {
  expect((await run(writing(3_000_000, -3_600_000))).ms).toBeLessThan(30_000);
});

it.each<[string, Script]>([
  ["has just died", () => ({ position: -60_000, end: -60_000, contactMs: -100 })],
  [
    "cannot reach the store",
    (ms) => ({ position: -60_000, end: -60_000, contactMs: contactAt(ms), readMs: -100 }),
  ],
  ["applies nothing", (ms) => ({ position: -60_000, end: -50_000, contactMs: contactAt(ms) })],
])("needs --force if the replayer %s, and the store does not respond (R94)", async (_, script) => {
  await expect(run(script)).rejects.toThrow(/could not be read within 10 s.*--force/s);
});

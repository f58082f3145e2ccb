import { expect, it } from "vitest";
import { commands } from "../commands/catalog.ts";
import { overlap } from "../commands/tokens/flags.ts";
import { resolve, type Setting } from "./setting.ts";
import { timeResolver } from "./times.ts";

const timed = commands.flatMap(({ name, settings }) =>
  settings
    .filter(({ value }) => value === "TIME" || value === "DURATION")
    .map((setting) => ({ name: `${name} --${setting.flag}`, setting })),
);

function valuesWith(setting: Setting<unknown>, text: string) {
  return resolve([setting], { flags: new Map([[setting.flag, [text]]]), environment: {} }, []);
}

const parse = (setting: Setting<unknown>, text: string): unknown => valuesWith(setting, text).get(setting);

it("every flag with a time or a duration takes 1m30s, and rejects 1m30", () => {
  expect(timed.length).toBeGreaterThan(50);
  for (const { name, setting } of timed) {
    expect(() => parse(setting, "1m30s"), name).not.toThrow();
    expect(() => parse(setting, "1m30"), name).toThrow(`--${setting.flag}: expected`);
  }
});

it("every flag with a time takes now by the server's clock, and the variants of RFC 3339", async () => {
  const nowMicros = Date.UTC(2026, 2, 1, 4, 55) * 1_000;
  const times = timed.filter(({ setting }) => typeof parse(setting, "1m") === "object");
  expect(times.map(({ name }) => name)).toEqual(expect.arrayContaining(["restore --at", "promote --until"]));
  for (const { name, setting } of times) {
    for (const text of ["now", "2026-03-01T04:55Z", "2026-03-01T04:55:00+0000", "2026-03-01 04:55 UTC"]) {
      const timeOf = timeResolver(valuesWith(setting, text), async () => nowMicros);
      expect(await timeOf(setting as Parameters<typeof timeOf>[0]), `${name} ${text}`).toBe(nowMicros);
    }
  }
});

it("--overlap sends one number and one unit, which is all that a request may have", () => {
  expect(["0s", "1h", "1m30s"].map((text) => parse(overlap, text))).toEqual(["0s", "1h", "90000ms"]);
});

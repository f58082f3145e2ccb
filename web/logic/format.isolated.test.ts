import { expect, it, onTestFinished, vi } from "vitest";
import { KvorumError } from "#client";
import {
  bytes,
  duration,
  errorText,
  names,
  parseShownTime,
  percent,
  preciseTime,
  rate,
  time,
} from "./format.ts";
import { hrefOf, parseRoute } from "./route.ts";

it("formats numbers with few digits, and an unknown one as a dash", () => {
  expect([0, 1_023, 1_536, 5 * 2 ** 30, null].map(bytes)).toEqual(["0 B", "1023 B", "1.5 KiB", "5 GiB", "–"]);
  expect([0.25, 1_234.5, 12_345, 999_999].map(rate)).toEqual(["0.25", "1,235", "12.3k", "1M"]);
  expect([0.456, 2_500, 59_700, 3_720_000, 9e7].map(duration)).toEqual([
    "0.46 ms",
    "2.5 s",
    "1 min",
    "1 h 2 min",
    "1 d 1 h",
  ]);
  expect([0.5, 0.997, 1].map(percent)).toEqual(["50%", "99.7%", "100%"]);
  expect([["a"], ["a", "b"], [..."abcde"]].map(names)).toEqual(["a", "a and b", "a, b, c and 2 more"]);
});

it("an error keeps the server's explanation, and says if a write may have been applied", () => {
  const error = new KvorumError("timeout", "PUT /v1/kv/a: no leader (http://h:1 timeout × 2)", {
    outcome: "unknown",
  });
  expect(errorText(error)).toBe("no leader. The change may have been applied");
});

it.each(["a b+c&d=#?%", '"\\\n', "\udcff", "<img src=x>"])("a link holds the key %j", (key) => {
  expect(parseRoute(new URL(hrefOf("data", { key }), "http://h/").hash)).toEqual({
    page: "data",
    parameters: { key },
  });
});

it("a damaged link opens its page", () => {
  expect(parseRoute('#/data?key="&prefix=%')).toEqual({ page: "data", parameters: { prefix: "%" } });
  expect(parseRoute("")).toEqual({ page: "", parameters: {} });
});

function inZone(zone: string): void {
  vi.stubEnv("TZ", zone);
  onTestFinished(() => void vi.unstubAllEnvs());
}

it("shows the date of another day, and the year of another year", () => {
  inZone("UTC");
  const at = (year: number, day: number): number => new Date(year, 2, day, 9).getTime();
  expect([at(2030, 5), at(2030, 4), at(2029, 4)].map((ms) => time(ms, at(2030, 5)))).toEqual([
    "09:00:00 UTC",
    "4 Mar 09:00:00 UTC",
    "4 Mar 2029 09:00:00 UTC",
  ]);
});

it("names the zone that each time had", () => {
  inZone("America/St_Johns");
  const [winter, summer] = [Date.UTC(2030, 0, 5, 12), Date.UTC(2030, 6, 5, 12)];
  expect(time(winter, summer)).toBe("5 Jan 08:30:00 UTC-3:30");
  expect(preciseTime(summer + 7, summer)).toBe("09:30:00.007 UTC-2:30");
  inZone("Europe/Berlin");
  expect(time(winter, winter)).toBe("13:00:00 UTC+1");
});

it.each(["UTC", "America/St_Johns", "Pacific/Kiritimati"])("reads the times that it shows in %s", (zone) => {
  inZone(zone);
  const nowMs = Date.UTC(2030, 9, 5, 23, 30);
  for (const days of [0, 0.01, 0.9, 20, 200, 400]) {
    const ms = nowMs - days * 86_400_000;
    const first = ms * 1_000;
    expect(parseShownTime(time(ms + 7, nowMs), nowMs)).toEqual({ first, last: first + 999_999 });
    expect(parseShownTime(preciseTime(ms + 7, nowMs), nowMs)).toEqual({
      first: first + 7_000,
      last: first + 7_999,
    });
  }
  for (const text of ["30 Feb 09:00:00 UTC", "3 Foo 09:00:00 UTC", "24:00:00 UTC", "09:00:00", "10m"])
    expect(parseShownTime(text, nowMs)).toBeUndefined();
});

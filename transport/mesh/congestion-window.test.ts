import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { CongestionWindow } from "./congestion-window.ts";

const mebibyte = 2 ** 20;

it("R42: halves after a slow acknowledgement and doubles after a fast one, within its bounds", () => {
  const clock = new VirtualClock();
  const window = new CongestionWindow(clock);
  let position = 0;
  const send = (tookMs: number, bytes = mebibyte): number => {
    position += bytes;
    window.sent(bytes, position);
    clock.advance(tookMs);
    window.acknowledged(position - 1, 8 * mebibyte);
    window.acknowledged(position, 8 * mebibyte);
    return window.bytes / mebibyte;
  };
  expect([send(10), send(10), send(200), send(400), send(400), send(400), send(400)]).toEqual([
    8, 8, 8, 4, 2, 1, 1,
  ]);
  // Small packets are not measured.
  expect(send(1, 1_000)).toBe(1);
  // Neither is a packet that was lost with its connection.
  window.sent(mebibyte, position + mebibyte);
  clock.advance(5_000);
  window.reset();
  expect(send(10)).toBe(2);
});

import { expect, it } from "vitest";
import { EventLoop } from "./event-loop.ts";

it("an iteration runs timers, then I/O, then immediates, as Node does (R15)", () => {
  const loop = new EventLoop(0.1);
  const ran: string[] = [];
  const note = (what: string) => () => void ran.push(what);
  loop.soon(() => {
    ran.push("soon");
    loop.soon(note("soon of soon"));
  });
  loop.arrive(0, () => {
    ran.push("arrived");
    loop.soon(note("soon of arrived"));
  });
  loop.arrive(0.15, note("arrived late"));
  loop.after(0.05, note("timer"));
  loop.turn();
  expect(ran.splice(0)).toEqual(["timer", "arrived", "soon", "soon of arrived"]);
  loop.turn();
  expect(ran).toEqual(["arrived late", "soon of soon"]);
  expect(loop.nowMs()).toBeCloseTo(0.2);
});

it("a wake-up is an iteration that has work after the loop has blocked", () => {
  const loop = new EventLoop(0.1);
  const nothing = (): void => {};
  loop.after(0.05, nothing);
  loop.arrive(0, () => loop.soon(() => loop.soon(nothing)));
  loop.arrive(0.2, nothing);
  loop.arrive(0.5, nothing);
  loop.after(0.75, nothing)();
  for (let i = 0; i < 10; i++) loop.turn();
  expect(loop.wakeUps).toEqual({ timer: 1, io: 1 });
});

import { expect, it, onTestFinished } from "vitest";
import { CliFixture } from "../testing/fixture.ts";

it.each([
  { terminal: true, tookMs: 0, err: "" },
  { terminal: true, tookMs: 2_000, err: expect.stringMatching(/^\r.\[Kcounted 0 keys in [\d.]+ s\r.\[K$/) },
  { terminal: false, tookMs: 20_000, err: "" },
])(
  "a request of $tookMs ms shows progress only on a terminal ($terminal)",
  async ({ terminal, tookMs, err }) => {
    const fixture = await CliFixture.open();
    onTestFinished(() => fixture.close());
    fixture.clockRate = 0;
    fixture.respond = () => {
      fixture.pass(tookMs);
      return { body: '{"count":5,"cursor":null}' };
    };
    expect(await fixture.kvorum(["count"], { terminal })).toEqual({ code: 0, out: "5\n", err });
  },
);

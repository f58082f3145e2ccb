import { describe, expect, it } from "vitest";
import {
  defaultSettings,
  noBytes,
  placementMethods,
  type RegisterReply,
  registerReplyCodec,
  registerRequestCodec,
  type VersionedSettings,
} from "#proto";
import { seededRandom, silentLogger } from "#runtime";
import { Fixture, type SentCall } from "../../testing/fixture.ts";
import { Registration } from "./registration.ts";

function start(): { fixture: Fixture; registration: Registration; settings: VersionedSettings[] } {
  const fixture = new Fixture();
  const settings: VersionedSettings[] = [];
  const { clock, rpc, cache } = fixture;
  const registration = new Registration({
    clock,
    rpc,
    cache,
    random: seededRandom(2),
    logger: silentLogger,
    onSettings: (given) => settings.push(given),
  });
  registration.start();
  return { fixture, registration, settings };
}

function calls(fixture: Fixture): SentCall[] {
  return fixture.rpc.of(placementMethods.register);
}

function answer(call: SentCall | undefined, reply: RegisterReply): void {
  call?.reply(registerReplyCodec.encode(reply));
}

describe("a stateless router's registration", () => {
  it("periodically reports its route version to the placement leader", () => {
    const { fixture } = start();
    fixture.rpc.onCall = (call) => fixture.clock.soon(() => answer(call, { kind: "ok", clusterVersion: 1 }));
    answer(calls(fixture)[0], { kind: "ok", clusterVersion: 1 });
    fixture.clock.advance(10_000);
    expect(new Set(calls(fixture).map((call) => call.node))).toEqual(new Set([1]));
    expect(calls(fixture).length).toBeGreaterThan(3);
    expect(calls(fixture).length).toBeLessThan(12);
    const { routes } = registerRequestCodec.decode(calls(fixture)[0]!.body);
    expect(routes).toEqual({ term: 1, sequence: 1 });
  });

  it("applies settings once per version, and reports that version", () => {
    const { fixture, settings } = start();
    const given = { version: 9, values: defaultSettings };
    answer(calls(fixture)[0], { kind: "ok", settings: given, clusterVersion: 1 });
    fixture.clock.advance(4_000);
    answer(calls(fixture)[1], { kind: "ok", settings: given, clusterVersion: 1 });
    expect(settings).toEqual([given]);
    expect(registerRequestCodec.decode(calls(fixture)[1]!.body).settingsVersion).toBe(9);
  });

  it("registers at once when nudged, and again if nudged during a request", () => {
    const { fixture } = start();
    const nudge = (): void =>
      fixture.rpc.served.get(placementMethods.nudge)?.({ address: "1", boot: "a" }, noBytes, () => {});
    nudge();
    expect(calls(fixture).length).toBe(1);
    answer(calls(fixture)[0], { kind: "ok", clusterVersion: 1 });
    fixture.clock.advance(10);
    expect(calls(fixture).length).toBe(2);
    answer(calls(fixture)[1], { kind: "ok", clusterVersion: 1 });
    fixture.clock.advance(10);
    expect(calls(fixture).length).toBe(2);
    nudge();
    fixture.clock.advance(10);
    expect(calls(fixture).length).toBe(3);
  });

  it("follows a hint promptly, and skips a leader that is down", () => {
    const { fixture } = start();
    answer(calls(fixture)[0], { kind: "not_leader", leader: 3 });
    fixture.clock.advance(400);
    expect(calls(fixture)[1]?.node).toBe(3);
    for (let i = 0; i < 6; i++) {
      calls(fixture).at(-1)?.fail("unreachable", true);
      fixture.clock.advance(400);
    }
    expect(new Set(calls(fixture).map((call) => call.node))).toEqual(new Set([1, 2, 3]));
  });

  it("survives a malformed response, and stops when closed", () => {
    const { fixture, registration } = start();
    calls(fixture)[0]?.reply(Uint8Array.of(0xc1));
    fixture.clock.advance(400);
    expect(calls(fixture).length).toBe(2);
    registration.close();
    fixture.cache.close();
    fixture.clock.advance(20_000);
    expect(calls(fixture).length).toBe(2);
    expect(fixture.clock.pending).toBe(0);
  });
});

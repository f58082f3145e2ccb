import { describe, it } from "vitest";
import { callCases } from "./conformance/calls.ts";
import { Fixture, type TestNetwork } from "./conformance/fixture.ts";
import { packetCases } from "./conformance/packets.ts";
import { peerCases } from "./conformance/peers.ts";
import { windowCases } from "./conformance/windows.ts";

/** Registers the tests that `Mesh` must pass over every kind of `Wire`. */
export function transportConformance(name: string, createNetwork: () => Promise<TestNetwork>): void {
  const groups = { packets: packetCases, windows: windowCases, peers: peerCases, calls: callCases };
  describe.each(Object.entries(groups))(`${name}: %s`, (_, cases) => {
    it.each(Object.entries(cases))("%s", async (__, run) => {
      const fixture = new Fixture(await createNetwork());
      try {
        await run(fixture);
      } finally {
        await fixture.close();
      }
    });
  });
}

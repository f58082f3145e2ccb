// @module-tag slow
import { describe, expect, it } from "vitest";
import type { Principal, Services } from "#router/routing";
import { TxnCluster } from "../testing/txn-cluster.ts";

const tenant = { name: "tenant", requestsPerS: 200 };

/** Three nodes and a stateless router, whose accounts are offered requests that do nothing. */
class Fixture extends TxnCluster {
  constructor() {
    super("hash", 1);
    this.setRates(tenant);
  }

  get processes(): Services[] {
    return [...this.nodes.values(), this.front].map(({ services }) => services);
  }

  setRates(...principals: Principal[]): void {
    for (const services of this.processes) services.rates.set(principals);
  }

  /** @returns for each entry of `load`, the requests per second that passed */
  offer(seconds: number, ...load: (readonly [Services, perS: number])[]): number[] {
    const passed = load.map(() => 0);
    for (let step = 0; step < seconds * 50; step++) {
      for (const [i, [services, perS]] of load.entries()) {
        const account = services.accounts.of(tenant);
        const start = (): void => {
          passed[i] = (passed[i] ?? 0) + 1;
        };
        for (let n = Math.floor((step * perS) / 50); n < Math.floor(((step + 1) * perS) / 50); n++)
          account.admit(
            { isRenewal: false, work: "read", patienceMs: () => 5_000, start, reject: () => {} },
            0,
            this.clock.nowMs(),
          );
      }
      this.clock.advance(20);
    }
    return passed.map((count) => count / seconds);
  }

  /** @returns the sum */
  flood(seconds: number, processes: readonly Services[] = this.processes): number {
    return this.offer(seconds, ...processes.map((services) => [services, 1_000] as const)).reduce(
      (a, b) => a + b,
    );
  }
}

function expectNear(actual: number | undefined, wanted: number): void {
  expect(actual).toBeGreaterThan(wanted * 0.9);
  expect(actual).toBeLessThan(wanted * 1.1);
}

describe("R85: a token's rate holds for the whole cluster", () => {
  it("is usable through one process, and shared by several according to their demand", () => {
    const cluster = new Fixture();
    const [front, node] = [cluster.front.services, cluster.any.services];
    // An idle token may burst for one second.
    expectNear(cluster.flood(4, [front]), 250);
    expectNear(cluster.flood(2, [front]), 200);
    cluster.flood(2);
    expectNear(cluster.flood(3), 200);
    cluster.offer(4, [front, 1_000], [node, 20]);
    const [flooding, modest] = cluster.offer(3, [front, 1_000], [node, 20]);
    expect(modest).toBe(20);
    expectNear(flooding, 180);
  });

  it("rejects nothing below the rate, however the load moves between processes", () => {
    const cluster = new Fixture();
    for (const services of cluster.processes) expect(cluster.offer(2, [services, 160])).toEqual([160]);
    expect(cluster.offer(3, ...cluster.processes.map((services) => [services, 45] as const))).toEqual([
      45, 45, 45, 45,
    ]);
  });

  it("gives an idle token one burst, not one per process", () => {
    expect(new Fixture().flood(5) * 5).toBeLessThan(200 * 6 * 1.1);
  });

  it("follows a changed rate within a second, and ends with it", () => {
    const cluster = new Fixture();
    cluster.flood(3);
    cluster.setRates({ ...tenant, requestsPerS: 40 });
    expect(cluster.flood(1)).toBeLessThan(48);
    expectNear(cluster.flood(2), 40);
    cluster.setRates();
    expect(cluster.flood(1)).toBe(4_000);
  });

  it("reassigns the parts of dead processes, also without placement's quorum", () => {
    const cluster = new Fixture();
    cluster.flood(3);
    cluster.crash("n1");
    cluster.crash("n2");
    cluster.flood(2);
    expectNear(cluster.flood(2), 200);
    cluster.flood(5, [cluster.front.services]);
    expectNear(cluster.flood(2, [cluster.front.services]), 200);
  });

  it("keeps its part while no member of placement responds", () => {
    const cluster = new Fixture();
    cluster.flood(3);
    for (const name of ["n1", "n2", "n3"]) cluster.crash(name);
    expectNear(cluster.flood(4), 50);
    cluster.clock.advance(6_000);
    cluster.flood(5);
    expectNear(cluster.flood(3), 200 / 3);
  });

  it("sends nothing for an idle token", () => {
    const cluster = new Fixture();
    const callsIn = (ms: number): number => {
      const before = cluster.front.rpc.stats.calls;
      cluster.clock.advance(ms);
      return cluster.front.rpc.stats.calls - before;
    };
    cluster.flood(1, [cluster.front.services]);
    expect(callsIn(1_000)).toBeGreaterThanOrEqual(12);
    cluster.clock.advance(3_000);
    // Only registrations remain.
    expect(callsIn(2_000)).toBeLessThan(4);
  });
});

import { describe, expect, it } from "vitest";
import {
  addressOf,
  encode,
  joinReplyCodec,
  placementMethods,
  previousClusterVersion,
  supportedClusterVersion,
} from "#proto";
import type { StateMachine } from "#raft/host";
import { silentLogger } from "#runtime";
import { JoinExchange, Mesh, Rpc } from "#transport";
import type { AssembleOptions } from "../assembly/options.ts";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const spec = { shards: 4, replicas: 3, partition: "hash" } as const;
const [older, newer] = [previousClusterVersion, supportedClusterVersion];
const tooOld = `this build supports cluster version ${older}, the cluster is at ${newer}: start a newer build`;

/** Not a valid start of MessagePack, so an older build must reject the entry as undecodable (R11, R40). */
const newForm = 0xc1;
const oldForm = (data: Uint8Array): Uint8Array => (data[0] === newForm ? data.subarray(1) : data);

/** A cluster with two builds: the newer one has another format of log entries. */
class Upgrading extends TestCluster {
  /** Entries written in the new format. */
  newEntries = 0;
  /** Whether the newer build checks the cluster version before it uses the new format. */
  checksVersion = true;

  build(name: string, supports: number): Partial<AssembleOptions> {
    if (supports === older) return { supports };
    const mayWrite = (): boolean =>
      !this.checksVersion || (this.nodes.get(name)?.clusterVersion() ?? older) >= newer;
    const wrapMachine = (machine: StateMachine): StateMachine => {
      const own = {
        encodeEntry: (commands: readonly Uint8Array[]): Uint8Array => {
          const entry = machine.encodeEntry(commands);
          if (!mayWrite()) return entry;
          this.newEntries += 1;
          return Buffer.concat([Uint8Array.of(newForm), entry]);
        },
        canDecode: (data: Uint8Array): boolean => machine.canDecode?.(oldForm(data)) ?? true,
        apply: (...[entry, ...rest]: Parameters<StateMachine["apply"]>): readonly unknown[] =>
          machine.apply({ ...entry, data: oldForm(entry.data) }, ...rest),
      };
      return new Proxy(machine, {
        get: (_, key) => {
          const value = Reflect.get(key in own ? own : machine, key);
          return typeof value === "function" ? value.bind(machine) : value;
        },
      });
    };
    return { supports, overrides: { wrapMachine } };
  }

  /** Stops a node cleanly, and starts it with another build. */
  replace(name: string, supports: number): void {
    this.stop(name);
    this.start(name, this.build(name, supports));
  }

  get versions(): readonly number[] {
    return [...this.nodes.values()].map((node) => node.clusterVersion());
  }
}

/** The pause between a response and the same client's next write. */
const restMs = 15;

/**
 * Clients that write through any running node until they are stopped.
 * @returns the acknowledged writes
 */
function load(c: Upgrading): { readonly written: Set<string>; end: () => void } {
  const written = new Set<string>();
  let isOver = false;
  let sequence = 0;
  const next = (): void => {
    const running = [...c.nodes.values()];
    const through = running[sequence % Math.max(1, running.length)];
    if (isOver) return;
    if (through === undefined) return void c.clock.after(10, next);
    sequence += 1;
    const key = `key-${sequence}`;
    c.write(
      key,
      key,
      ({ kind }) => {
        if (kind === "put") written.add(key);
        c.clock.after(restMs, next);
      },
      through,
    );
  };
  for (let i = 0; i < 4; i++) next();
  return {
    written,
    end: () => {
      isOver = true;
    },
  };
}

describe("a rolling upgrade (R11)", () => {
  it("with two builds under load, the new format is written only when every node can read it", {
    tags: ["slow"],
  }, () => {
    const c = new Upgrading(names, spec, { supports: older });
    const { written, end } = load(c);
    for (const name of ["n1", "n2"]) {
      c.replace(name, newer);
      c.until(`${name} is back`, () => c.nodes.size === 3 && c.isHealthy);
    }
    expect(c.versions).toEqual([older, older, older]);
    // A node that is down returns with its old build.
    c.crash("n3");
    c.clock.advance(5_000);
    expect(c.versions).toEqual([older, older]);
    expect(c.newEntries).toBe(0);
    const before = written.size;
    c.start("n3", c.build("n3", newer));
    c.until("the last one is back", () => c.nodes.size === 3 && c.isHealthy);
    c.until("all know", () => c.versions.every((version) => version === newer));
    expect(c.admin("cluster.get").body).toMatchObject({ version: newer });
    c.until("much is written", () => c.newEntries > 100 && written.size > before + 100);
    end();
    c.until("all replicas are caught up", () => c.isCaughtUp);
    expect(c.fatal.size).toBe(0);
    for (const node of c.nodes.values()) {
      for (const key of [...written].slice(-300))
        expect(c.get(key, node), key).toMatchObject({ kind: "found" });
    }
  });

  it("a build that skips the version check is detected: the others reject its entries and continue without it", {
    tags: ["slow"],
  }, () => {
    const c = new Upgrading(names, spec, { supports: older });
    c.checksVersion = false;
    const { end } = load(c);
    c.replace("n1", newer);
    const others = [c.node("n2"), c.node("n3")];
    c.until("older builds reject entries", () => others.every(({ host }) => host.stats.messagesRefused > 0));
    end();
    c.crash("n1");
    c.until("the others serve", () => c.put("after", "after", others[0]).kind === "put");
    expect(c.fatal.size).toBe(0);
  });

  it("afterwards an older build is rejected: when it joins, and when it starts", () => {
    const c = new Upgrading(names, spec, { supports: newer });
    expect(c.versions).toEqual([newer, newer, newer]);
    c.start("n4", { supports: older });
    c.until("n4 is rejected", () => c.rejections.has("n4"));
    expect(c.rejections.get("n4")).toMatch(tooOld);
    c.crash("n2");
    c.start("n2", { supports: older });
    expect(c.rejections.get("n2")).toMatch(tooOld);

    // A node knows the version as soon as it has joined.
    c.start("n5", { supports: newer });
    while (!c.nodes.has("n5")) c.clock.step();
    expect(c.nodes.get("n5")?.clusterVersion()).toBe(newer);
  });

  it("placement rejects an older build on a node that missed the upgrade", () => {
    const c = new Upgrading(names, spec, { supports: older });
    c.start("n4", { supports: newer });
    while (!c.nodes.has("n4")) c.clock.step();
    c.crash("n4");
    for (const name of names) {
      c.stop(name);
      c.start(name, { supports: newer });
      c.until(`${name} is back`, () => c.nodes.size === 3 && c.isHealthy);
    }
    c.until("all know", () => c.versions.every((version) => version === newer));
    c.start("n4", { supports: older });
    expect(() => c.until("n4 stops", () => false)).toThrow(tooOld);
    expect([...c.fatal.keys()]).toEqual(["n4"]);
    expect(c.fatal.get("n4")?.name).toBe("PermanentError");
  });
});

it("R58: the version waits for an older router, which afterwards cannot join", () => {
  const cluster = new TestCluster(names, spec, { supports: older });
  const { clock } = cluster;
  const parts = {
    clusterName: "test",
    self: "xold",
    wire: cluster.network.wire("old"),
    logger: silentLogger,
  };
  const boot = "0".repeat(12);
  const transport = new Mesh({ ...parts, clusterId: cluster.any.clusterId, boot, clock });
  const rpc = new Rpc({ transport, boot, clock, logger: silentLogger });
  let isRunning = true;
  const register = (): void => {
    if (!isRunning) return;
    for (const id of [1, 2, 3])
      rpc.call(addressOf(id), placementMethods.register, encode([0, 0, 0, older]), 500, () => {});
    clock.after(2_000, register);
  };
  const join = (): string =>
    cluster.wait("the join reply", (done) => {
      const joins = new JoinExchange(parts);
      joins.request(encode(["router", older]), (response) => {
        joins.close();
        if (response.kind === "answer") done(joinReplyCodec.decode(response.body).kind);
      });
    });
  register();
  for (const name of names) {
    cluster.stop(name);
    cluster.start(name);
    cluster.until("healthy", () => cluster.isHealthy);
  }
  clock.advance(15_000);
  expect(cluster.any.clusterVersion()).toBe(older);
  expect(JSON.stringify(cluster.admin("events.list").body)).toContain("router xold has an older build");
  expect(join()).toBe("router");
  isRunning = false;
  cluster.until("the raise", () =>
    [...cluster.nodes.values()].every((node) => node.clusterVersion() === newer),
  );
  expect(join()).toBe("refused");
});

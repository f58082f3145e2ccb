import type { Random } from "#runtime";
import type { Fault } from "./schedule.ts";
import type { RouterFault, StoreFaultKind } from "./store-faults.ts";

export interface StoreFaultSetting {
  readonly nodes: number;
  readonly statelessRouters: number;
  readonly shards: number;
  readonly faultMs: number;
}

export function planStoreFaults(
  random: Random,
  kinds: readonly StoreFaultKind[],
  setting: StoreFaultSetting,
): Fault[] {
  return kinds.flatMap((kind) => planKind(random.fork(kind), kind, setting));
}

function planKind(random: Random, kind: StoreFaultKind, setting: StoreFaultSetting): Fault[] {
  const { nodes, statelessRouters, shards, faultMs } = setting;
  const some = (count: number, make: (atMs: number, i: number) => Fault): Fault[] =>
    Array.from({ length: count }, (_, i) => make(random.below(Math.floor(faultMs * 0.8)), i));
  const onRouter = (): Omit<RouterFault, "kind"> => ({
    router: random.below(statelessRouters),
    afterPackets: 1 + random.below(8),
  });
  switch (kind) {
    case "routerCrash":
      return some(4, (atMs) => ({ kind, atMs, forMs: 50 + random.below(200), ...onRouter() }));
    case "routerDelay":
    case "routerPause":
      // A leader resolves a part after one second. These faults end on either side of that.
      return some(2, (atMs) => ({ kind, atMs: atMs / 2, forMs: 800 + random.below(1000), ...onRouter() }));
    case "reshape":
      return some(10, (atMs, i) => {
        const base = { atMs, forMs: 1, shard: random.below(shards) };
        if (i % 5 === 4) return { ...base, kind: "move", to: random.below(nodes) };
        return i % 2 === 0 ? { ...base, kind: "merge" } : { ...base, kind: "split", ways: 2 };
      });
    case "deleteKeyspace":
      return some(2, (atMs) => ({ kind, atMs, forMs: 100 + random.below(500) }));
    default:
      return Array.from({ length: nodes }, (_, node) => ({
        kind,
        node,
        atMs: (node * faultMs) / 3 / nodes,
        forMs: 50,
      }));
  }
}

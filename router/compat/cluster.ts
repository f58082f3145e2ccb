import { authorise, type Behind } from "#router/http";
import { encodedIn } from "#router/routing";
import type { FormRoute } from "./service.ts";

/** A node as others ask for it. */
interface Peer {
  readonly id: string;
  /** host:port of its HTTP listener. */
  readonly address: string;
}

interface Peers {
  readonly me: Peer;
  /** Absent while there is none. */
  readonly leader?: Peer;
  readonly followers: readonly Peer[];
}

/**
 * The nodes, and one that leads. Here each shard has a leader of its own: what others call the leader of the cluster is that of
 * placement.
 */
function peersOf({ name, cache }: Pick<Behind, "name" | "cache">): Peers {
  const peers = cache.nodes.map((node) => ({ number: node.id, id: node.name, address: node.http }));
  const leads = peers.find(({ number }) => number === cache.placementLeader);
  const peerOf = ({ id, address }: Peer): Peer => ({ id, address });
  return {
    // A stateless router is no node.
    me: peerOf(peers.find(({ id }) => id === name) ?? { id: name, address: "" }),
    ...(leads === undefined ? {} : { leader: peerOf(leads) }),
    followers: peers.filter((peer) => peer !== leads).map(peerOf),
  };
}

/** Of all nodes, the leader's first; `leader` is empty while there is none. */
export function addressesOf(behind: Behind): { readonly leader: string; readonly peers: readonly string[] } {
  const { leader, followers } = peersOf(behind);
  const peers = [...(leader === undefined ? [] : [leader]), ...followers].map(({ address }) => address);
  return { leader: leader?.address ?? "", peers };
}

/** The node that leads a key's shard, where that is another one and known. */
export function leaderElsewhere(
  { name, cache }: Behind,
  keyspace: string,
  key: Uint8Array,
): Peer | undefined {
  const routes = cache.keyspace(keyspace);
  const leader = routes && cache.lookup(routes, encodedIn(routes, key))?.leader;
  const node = leader === undefined ? undefined : cache.node(leader);
  return node === undefined || node.name === name ? undefined : { id: node.name, address: node.http };
}

/** `/riot/admin/…` */
export const riotAdmin: FormRoute = {
  paths: ["/riot/admin/:what(leader|peers|states)"],
  GET: ({ exchange, behind }) => {
    authorise(exchange.grant, "read");
    const { leader, peers } = addressesOf(behind);
    const isLeader = (address: string): boolean => leader !== "" && address === leader;
    const states = Object.fromEntries(peers.map((one) => [one, isLeader(one) ? "Leader" : "Follower"]));
    const data = { leader, peers, states };
    exchange.json(200, "", { data: data[exchange.target.captured["what"] as keyof typeof data], ret: 0 });
  },
};

/** `/status` */
export const raftStatus: FormRoute = {
  paths: ["/status"],
  GET: ({ exchange, behind }) => {
    authorise(exchange.grant, "read");
    exchange.json(200, "", peersOf(behind));
  },
};

import { authorise, type Backend } from "#router/http";
import { encodedIn } from "#router/routing";
import type { CompatRoute } from "./service.ts";

/** A node as the compatibility APIs report it. */
interface Peer {
  readonly id: string;
  /** host:port of its HTTP listener. */
  readonly address: string;
}

interface Peers {
  readonly me: Peer;
  /** The leader; absent while there is none. */
  readonly leader?: Peer;
  readonly followers: readonly Peer[];
}

/**
 * Lists the nodes. These APIs assume one leader per cluster, but each shard has its own, so the placement
 * leader is reported.
 */
function peersOf({ name, cache }: Pick<Backend, "name" | "cache">): Peers {
  const peers = cache.nodes.map((node) => ({ number: node.id, id: node.name, address: node.http }));
  const leading = peers.find(({ number }) => number === cache.placementLeader);
  const peerOf = ({ id, address }: Peer): Peer => ({ id, address });
  return {
    // A stateless router is not in the list of nodes.
    me: peerOf(peers.find(({ id }) => id === name) ?? { id: name, address: "" }),
    ...(leading === undefined ? {} : { leader: peerOf(leading) }),
    followers: peers.filter((peer) => peer !== leading).map(peerOf),
  };
}

/** Returns the addresses of all nodes, the leader's first. `leader` is empty while there is no leader. */
export function addressesOf(backend: Backend): {
  readonly leader: string;
  readonly peers: readonly string[];
} {
  const { leader, followers } = peersOf(backend);
  const peers = [...(leader === undefined ? [] : [leader]), ...followers].map(({ address }) => address);
  return { leader: leader?.address ?? "", peers };
}

/** Returns the leader of the key's shard, or undefined if it is unknown or this node. */
export function remoteLeaderOf(
  { name, cache }: Backend,
  keyspace: string,
  key: Uint8Array,
): Peer | undefined {
  const routes = cache.keyspace(keyspace);
  const leader = routes && cache.lookup(routes, encodedIn(routes, key))?.leader;
  const node = leader === undefined ? undefined : cache.node(leader);
  return node === undefined || node.name === name ? undefined : { id: node.name, address: node.http };
}

/** `/riot/admin/…` */
export const riotAdmin: CompatRoute = {
  paths: ["/riot/admin/:what(leader|peers|states)"],
  GET: ({ exchange, backend }) => {
    authorise(exchange.permissions, "read");
    const { leader, peers } = addressesOf(backend);
    const isLeader = (address: string): boolean => leader !== "" && address === leader;
    const states = Object.fromEntries(peers.map((one) => [one, isLeader(one) ? "Leader" : "Follower"]));
    const data = { leader, peers, states };
    exchange.json(200, "", { data: data[exchange.target.captured["what"] as keyof typeof data], ret: 0 });
  },
};

/** `/status` */
export const raftStatus: CompatRoute = {
  paths: ["/status"],
  GET: ({ exchange, backend }) => {
    authorise(exchange.permissions, "read");
    exchange.json(200, "", peersOf(backend));
  },
};

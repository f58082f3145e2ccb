import type { NodeId, Order } from "#proto";

/** An order is resent if no report has shown its effect within this time. */
const resendMs = 1_000;
const ordersPerReplyMax = 256;

/** Holds the orders of the last pass, and hands them to the nodes in the responses to their reports. */
export class Dispatcher {
  #orders: ReadonlyMap<NodeId, readonly Order[]> = new Map();
  readonly #sentAtMs = new Map<string, number>();

  /** @returns the nodes that have new orders, and should report at once */
  replace(orders: ReadonlyMap<NodeId, readonly Order[]>): Set<NodeId> {
    this.#orders = orders;
    const wanted = new Set<string>();
    const nodes = new Set<NodeId>();
    for (const [node, list] of orders) {
      for (const order of list) {
        const key = orderKey(node, order);
        wanted.add(key);
        if (!this.#sentAtMs.has(key)) nodes.add(node);
      }
    }
    for (const key of this.#sentAtMs.keys()) if (!wanted.has(key)) this.#sentAtMs.delete(key);
    return nodes;
  }

  /** Returns the node's orders that are due, and counts them as sent. */
  take(node: NodeId, nowMs: number): Order[] {
    const due: Order[] = [];
    for (const order of this.#orders.get(node) ?? []) {
      if (due.length >= ordersPerReplyMax) break;
      const key = orderKey(node, order);
      if (nowMs - (this.#sentAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < resendMs) continue;
      this.#sentAtMs.set(key, nowMs);
      due.push(order);
    }
    return due;
  }
}

function orderKey(node: NodeId, order: Order): string {
  switch (order.kind) {
    case "transfer":
      return `${node} transfer ${order.group} ${order.to}`;
    case "conf": {
      const changes = order.change.changes.map((c) => `${c.kind}${c.id}`).join();
      return `${node} conf ${order.group} ${order.change.context.expectedConfVersion} ${changes}`;
    }
    case "create":
      return `${node} create ${order.shard.id} ${order.replicaId}`;
    case "suggest":
      return `${node} suggest ${order.group} ${order.by} ${order.ways}`;
    case "merge":
      return `${node} merge ${order.group} ${order.step.kind} ${order.step.operation}`;
    case "split":
      return `${node} split ${order.group} ${order.split.expected.version} ${order.split.expected.confVersion}`;
    case "shorten":
      return `${node} shorten ${order.group} ${order.sinceMicros}`;
    default:
      return `${node} destroy ${order.group} ${order.replicaId}`;
  }
}

import { decodeCommitResponse } from "#proto";
import { invariant } from "#runtime";
import type { Plan } from "../plan.ts";
import { type Mutant, patching } from "./mutant.ts";
import { withRepeatedRequests } from "./store-plans.ts";

/** Every transaction belongs to a client session, and many are sent again through another router. */
export function withSessionsAcrossShards(calm: Plan): Plan {
  const { store, ...plan } = withRepeatedRequests(calm);
  invariant(store !== undefined, "the plan has the store workload");
  return { ...plan, store: { ...store, sessionShare: 1 } };
}

export const crossShardSessionMutants: readonly Mutant[] = [
  {
    name: "client-session-per-router",
    about:
      "R59: each router derives another idempotency key for a client session's transaction across shards",
    plan: withSessionsAcrossShards,
    node: ({ nodeId, router: { transactions } }) => {
      const run = transactions.run.bind(transactions);
      const session = nodeId.toString(16).padStart(16, "0");
      transactions.run = (admitted) => {
        const { intent, names } = admitted;
        if (intent.client === undefined || names.length === 1) return run(admitted);
        run({ ...admitted, intent: { ...intent, client: { ...intent.client, session } } });
      };
    },
  },
  {
    name: "decision-not-in-session",
    about: "R59: the home does not record its decision in the client's session",
    plan: withSessionsAcrossShards,
    machine: patching(({ clients }) => {
      const record = clients.record.bind(clients);
      clients.record = (write, keyHash, effect, wallMs) =>
        (effect.kind === "evaluated" && decodeCommitResponse(effect.response).kind === "decided") ||
        record(write, keyHash, effect, wallMs);
    }),
  },
];

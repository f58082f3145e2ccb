import {
  all,
  using,
  withLateDuplicates,
  withLostResponses,
  withMerges,
  withSplits,
  withTransactions,
} from "./biased-plans.ts";
import { type Mutant, patching } from "./mutant.ts";

/** Every write belongs to a client session, and most are sent again later. */
const withSessions = all(
  withTransactions,
  using({ clients: 40, callTimeoutMs: 700, idShare: 1, sessionShare: 1 }),
);

export const sessionMutants: readonly Mutant[] = [
  {
    name: "client-session-ignored",
    about: "R59: a client's retry through another router is applied as a new write",
    plan: withSessions,
    machine: patching(({ clients }) => {
      clients.find = () => undefined;
    }),
  },
  {
    name: "client-watermark-ignored",
    about: "R59: a delayed copy of a client's write is applied after its record was dropped",
    plan: all(withSessions, using({ clients: 2, callTimeoutMs: 100 }), withLateDuplicates),
    machine: patching(({ clients }) => {
      const find = clients.find.bind(clients);
      clients.find = (write, keyHash) => {
        const known = find(write, keyHash);
        return known === "expired" ? undefined : known;
      };
    }),
  },
  {
    name: "split-loses-client-sessions",
    about: "R59: the child of a split does not inherit the sessions of clients",
    plan: all(withSessions, withSplits),
    machine: patching(({ clients }) => {
      clients.copy = () => () => {};
    }),
  },
  {
    name: "merge-loses-client-sessions",
    about: "R59: a merge takes over a shard's keys without the sessions of clients",
    // The writes without a response keep the session from acknowledging later ones.
    plan: all(withSessions, withLostResponses, withMerges, using({ callTimeoutMs: 1000, faultMs: 2000 })),
    machine: patching(({ clients }) => {
      clients.absorb = () => {};
    }),
  },
];

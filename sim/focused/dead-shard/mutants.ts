import type { Requester } from "#router/routing";
import type { NodeProcess } from "../../cluster/assembly.ts";
import type { FocusedMutant } from "../run.ts";
import { plan } from "./layout.ts";
import { phasesWith } from "./phases.ts";

/** The runs in which the failing shards get only these calls. */
const under = (...kinds: readonly string[]): NonNullable<FocusedMutant["runs"]> => ({
  plan,
  phases: phasesWith(kinds),
});

const withoutLoad = under();

const keepsAll: Requester = { beginWait: () => true };

/** Replaces the requester of each request that the router admits. */
function withRequester({ router }: NodeProcess, requester: Requester): void {
  const { inFlight } = router.context;
  const admit = inFlight.admit.bind(inFlight);
  inFlight.admit = (bytes) => admit(bytes, requester);
}

export const mutants: readonly FocusedMutant[] = [
  {
    name: "waiting-call-keeps-its-permit",
    about: "R111: a call that waits for a shard still counts against the router's limits",
    runs: under("put", "get", "count"),
    node: ({ router: { context } }) => {
      const join = context.inFlight.join.bind(context.inFlight);
      context.inFlight.join = (...given) => Object.assign(join(...given), keepsAll);
    },
  },
  {
    name: "waiting-request-keeps-its-body",
    about: "R111: the body of a request that waits for a shard stays in the budget of all bodies",
    runs: under("batch"),
    node: (node) => withRequester(node, keepsAll),
  },
  {
    name: "waiting-scan-keeps-its-place",
    about: "R90, R111: a scan that waits for a shard stays in the queue of large reads",
    runs: under("scan"),
    node: ({ router: { largeReads } }) => {
      const admit = largeReads.admit.bind(largeReads);
      largeReads.admit = (read) =>
        admit({ ...read, start: (permit, leftMs) => read.start(Object.assign(permit, keepsAll), leftMs) });
    },
  },
  {
    name: "leaderless-proposals-stay",
    about: "R111: a leader without a quorum keeps its proposals, and with them the node's permits for writes",
    runs: under("put"),
    node: ({ host }) => {
      const propose = host.propose.bind(host);
      host.propose = (group, command, done) =>
        propose(group, command, (outcome) => {
          if (outcome.kind !== "unknown") done(outcome);
        });
    },
  },
  {
    name: "election-has-the-small-budget",
    about: "R111: the budget of a long outage applies from its start",
    runs: withoutLoad,
    node: ({ router: { context } }) => {
      const budgetOf = context.inFlight.waitBudget.bind(context.inFlight);
      context.inFlight.waitBudget = () => budgetOf("long");
    },
  },
  {
    name: "long-outage-has-no-budget",
    about: "R111: any number of calls wait for a shard, however long it is unavailable",
    runs: withoutLoad,
    node: ({ router: { context } }) => {
      const budgetOf = context.inFlight.waitBudget.bind(context.inFlight);
      context.inFlight.waitBudget = () => budgetOf("short");
    },
  },
  {
    name: "transaction-locks-before-it-waits",
    about: "R111: a transaction locks healthy shards although another of its shards is unavailable",
    runs: under("transaction"),
    node: ({ router: { context } }) => {
      const awaitShard: typeof context.awaitShard = (_address, _timeoutMs, _requester, done) => {
        done(undefined);
        return () => {};
      };
      Object.assign(context, { awaitShard });
    },
  },
  {
    name: "watch-ends-with-one-shard",
    about: "R111: a plain watch ends when one of its shards is unavailable",
    runs: withoutLoad,
    stalls: "the watch names the shard",
    node: ({ router }) => {
      const watch = router.watch.bind(router);
      router.watch = (intent, listener) => {
        let close = (): void => {};
        watch(intent, {
          started: (started) => {
            close = () => started.close();
            listener.started(started);
          },
          event: (event, token) => {
            if (event.kind !== "progress" || event.behind === undefined) return listener.event(event, token);
            close();
            listener.ended("unavailable", "a shard is unavailable");
            return false;
          },
          ended: (...cause) => listener.ended(...cause),
        });
      };
    },
  },
];

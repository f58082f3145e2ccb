import {
  type ConfChange,
  type ConfState,
  Core,
  type CoreConfig,
  type Entry,
  type Input,
  type Message,
  type ReadState,
  type Ready,
  type StepResult,
} from "#raft/core";
import type { Clock } from "#runtime";
import type { NodeClock } from "../cluster/node-clock.ts";
import type { CoreClass } from "../probes/core-probe.ts";
import {
  withBriefCrashes,
  withLaggingCandidates,
  withLaggingFollowers,
  withLeadersIsolatedInTurn,
  withLeadersPaused,
  withMinoritiesOfFive,
  withMoves,
  withOldEntriesResent,
  withPartialPartition,
  withQuickFailover,
  withRepeatedResponses,
  withSplitVotes,
  withStaleLeaders,
} from "./biased-plans.ts";
import type { Mutant } from "./mutant.ts";

/** Returns a core that rewrites each incoming message before stepping it. */
function rewritingMessages(change: (message: Message, config: CoreConfig) => Message): CoreClass {
  return class extends Core {
    readonly #config: CoreConfig;

    constructor(config: CoreConfig) {
      super(config);
      this.#config = config;
    }

    override step(input: Input): StepResult {
      if (input.kind !== "message") return super.step(input);
      return super.step({ ...input, message: change(input.message, this.#config) });
    }
  };
}

/** Output that a mutant adds to the core's own. */
interface InjectedOutput {
  readonly messages: Message[];
  readonly reads: ReadState[];
}

/** Returns a core that adds forged messages and read states to its Readys. */
function injectingOutput(
  react: (core: Core, input: Input, out: InjectedOutput) => StepResult | undefined,
): CoreClass {
  return class extends Core {
    readonly #out: InjectedOutput = { messages: [], reads: [] };

    override step(input: Input): StepResult {
      return react(this, input, this.#out) ?? super.step(input);
    }

    override hasReady(): boolean {
      return this.#out.messages.length > 0 || this.#out.reads.length > 0 || super.hasReady();
    }

    override takeReady(): Ready {
      const real = super.takeReady();
      const { messages, reads } = this.#out;
      return {
        ...real,
        sendNow: [...real.sendNow, ...messages.splice(0)],
        readStates: [...real.readStates, ...reads.splice(0)],
      };
    }
  };
}

/** Returns a core that, as leader, commits up to the index from `choose` if that exceeds the correct one. */
function committing(choose: (core: Core, config: CoreConfig) => number): CoreClass {
  return class extends Core {
    readonly #config: CoreConfig;
    #chosen = 0;
    #handedOut = 0;

    constructor(config: CoreConfig) {
      super(config);
      this.#config = config;
    }

    override get commit(): number {
      return Math.max(super.commit, this.#chosen);
    }

    #choose(): void {
      if (this.role === "leader") this.#chosen = Math.max(this.#chosen, choose(this, this.#config));
    }

    override step(input: Input): StepResult {
      const result = super.step(input);
      this.#choose();
      return result;
    }

    override hasReady(): boolean {
      return super.hasReady() || this.#chosen > Math.max(super.commit, this.#handedOut);
    }

    override takeReady(): Ready {
      const real = super.takeReady();
      const committed: Entry[] = real.committed.filter((entry) => entry.index > this.#handedOut);
      const next = Math.max(super.commit, this.#handedOut) + 1;
      const { storage } = this.#config;
      const stored =
        next <= storage.lastIndex() ? (storage.entries(next, storage.lastIndex() + 1, 1e9) ?? []) : [];
      const known = [
        ...stored.filter((entry) => entry.index < (real.append[0]?.index ?? Infinity)),
        ...real.append,
      ];
      committed.push(...known.filter((entry) => entry.index >= next && entry.index <= this.#chosen));
      this.#handedOut = committed.at(-1)?.index ?? this.#handedOut;
      return { ...real, committed };
    }
  };
}

/** Returns the highest index replicated on a majority of `members`, counting `own` as the leader's index. */
function quorumIndex(core: Core, own: number, members = core.conf.voters): number {
  const { progress } = core.status();
  const matches = members.map((id) => (id === core.id ? own : (progress.get(id)?.match ?? 0)));
  matches.sort((a, b) => b - a);
  return matches[Math.floor(members.length / 2)] ?? 0;
}

/** Returns a clock that stops while its process is paused. */
function stopsWhilePaused(inner: NodeClock): Clock {
  return {
    nowMs: () => inner.nowMs() - inner.pausedMs,
    wallMicros: () => inner.wallMicros(),
    after: (delayMs, run) => inner.after(delayMs, run),
    soon: (run) => inner.soon(run),
    idleMs: () => inner.idleMs(),
  };
}

export const coreMutants: readonly Mutant[] = [
  {
    name: "old-term-committed-by-counting",
    about: "an entry of an older term counts as committed once a majority has it (Raft paper 5.4.2)",
    plan: withOldEntriesResent,
    core: committing((core, { storage }) => {
      const index = Math.min(quorumIndex(core, storage.lastIndex()), storage.lastIndex());
      return (storage.term(index) ?? core.term) < core.term ? index : 0;
    }),
  },
  {
    name: "self-counted-before-sync",
    about: "R2: a leader counts itself before its own append is durable",
    core: committing((core, { storage }) => {
      const index = quorumIndex(core, core.lastIndex);
      const term = index > storage.lastIndex() ? core.term : storage.term(index);
      return term === core.term ? index : 0;
    }),
  },
  {
    name: "learner-counted",
    about: "R10: a learner counts towards the commit quorum (thesis 4.2.1)",
    plan: withMoves,
    core: committing((core, { storage }) => {
      const { voters, learners, outgoing } = core.conf;
      if (learners.length === 0 || outgoing.length > 0) return 0;
      // The learner takes the place of one voter.
      const others = voters.filter((id) => id !== core.id).slice(1);
      const index = quorumIndex(core, storage.lastIndex(), [core.id, ...learners, ...others]);
      return storage.term(index) === core.term ? index : 0;
    }),
  },
  {
    name: "removed-replica-still-votes",
    about:
      "R10: a membership change leaves the old replica a voter, so the group cannot leave its joint phase",
    stalls: "admin operations finish",
    plan: withMoves,
    core: class extends Core {
      override applyConfChange(change: ConfChange): ConfState {
        const changes = change.changes.filter(({ kind }) => kind !== "remove");
        return super.applyConfChange({ ...change, changes });
      }
    },
  },
  {
    name: "follower-read-without-asking",
    about: "R18: a follower serves linearizable reads without ReadIndex",
    plan: withLaggingFollowers,
    core: injectingOutput((core, input, out) => {
      if (core.role !== "follower" || core.leader === 0 || input.kind !== "readIndex") return undefined;
      out.reads.push({ context: input.context, index: core.commit });
      return "ok";
    }),
  },
  {
    name: "log-match-check-skipped",
    about: "a follower appends entries without checking the previous entry's term",
    plan: withLeadersIsolatedInTurn,
    core: rewritingMessages((message, { storage }) => {
      const own = message.kind === "append" ? storage.term(message.index ?? 0) : undefined;
      return own === undefined || own === message.logTerm ? message : { ...message, logTerm: own };
    }),
  },
  {
    name: "vote-for-a-shorter-log",
    about: "a vote is granted without comparing logs (Raft paper 5.4.1)",
    plan: withLaggingCandidates,
    core: rewritingMessages((message) => {
      if (message.kind !== "vote" && message.kind !== "preVote") return message;
      return { ...message, logTerm: Number.MAX_SAFE_INTEGER, index: Number.MAX_SAFE_INTEGER };
    }),
  },
  {
    name: "second-vote-in-a-term",
    about: "a replica grants its vote to every candidate of a term",
    plan: withSplitVotes,
    core: injectingOutput((core, input, out) => {
      if (input.kind !== "message" || input.message.kind !== "vote") return undefined;
      const { from, term } = input.message;
      const { vote } = core.status();
      if (term !== core.term || vote === 0 || vote === from) return undefined;
      out.messages.push({ kind: "voteResponse", from: core.id, to: from, term });
      return "ok";
    }),
  },
  {
    name: "vote-within-the-lease",
    about: "R17: a vote is granted while the leader's lease may still be valid",
    plan: withPartialPartition,
    core: rewritingMessages((message) =>
      message.kind === "vote" || message.kind === "preVote" ? { ...message, transfer: true } : message,
    ),
  },
  {
    name: "vote-right-after-a-start",
    about: "R17: a restarted node votes before the lease that it has forgotten can have expired",
    plan: withBriefCrashes,
    core: class extends Core {
      constructor(config: CoreConfig) {
        super({ ...config, noVoteBeforeMs: 0 });
      }
    },
  },
  {
    name: "lease-held-through-a-pause",
    about: "R17: a leader's clock stops while its process is paused",
    plan: withLeadersPaused,
    clock: (clock) => stopsWhilePaused(clock),
  },
  {
    name: "stale-leader-read",
    about: "a leader serves local reads for as long as it considers itself the leader",
    plan: withLeadersPaused,
    core: class extends Core {
      override leaseHeld(): boolean {
        return this.role === "leader";
      }
    },
  },
  {
    name: "read-index-without-quorum",
    about: "a leader responds to ReadIndex without confirming its leadership",
    plan: withStaleLeaders,
    core: injectingOutput((core, input, out) => {
      if (core.role !== "leader" || !core.committedInTerm) return undefined;
      if (input.kind === "readIndex") {
        out.reads.push({ context: input.context, index: core.commit });
        return "ok";
      }
      if (input.kind !== "message" || input.message.kind !== "readIndex") return undefined;
      const { from, context = "" } = input.message;
      const { id, term, commit } = core;
      out.messages.push({ kind: "readIndexResponse", from: id, to: from, term, context, index: commit });
      return "ok";
    }),
  },
  {
    name: "read-joined-to-a-sent-request",
    about: "R18: a read shares the response to a ReadIndex request sent before the read arrived",
    plan: withLaggingFollowers,
    core: joiningReads(),
  },
  {
    name: "read-confirmed-by-one-of-four",
    about: "R18: a leader of five voters takes one follower's response for that of a quorum",
    plan: withMinoritiesOfFive,
    core: class extends Core {
      override step(input: Input): StepResult {
        if (input.kind !== "message" || input.message.kind !== "heartbeatResponse") return super.step(input);
        const { from: _, sentAtMs: __, ...response } = input.message;
        if (response.context !== undefined)
          for (const from of this.conf.voters) super.step({ ...input, message: { ...response, from } });
        return super.step(input);
      }
    },
  },
  {
    name: "read-confirmed-by-an-earlier-response",
    about: "R18: a response to any heartbeat confirms the reads that have arrived since it was sent",
    plan: withRepeatedResponses,
    core: confirmingLatestReads(),
  },
  {
    name: "restarted-leader-kept",
    about: "R20: a follower does not forget a leader whose process has exited",
    plan: withQuickFailover,
    core: class extends Core {
      override step(input: Input): StepResult {
        return input.kind === "forgetLeader" ? "ignored" : super.step(input);
      }
    },
  },
];

function confirmingLatestReads(): CoreClass {
  return class extends Core {
    #latest: string | undefined;

    override step(input: Input): StepResult {
      const context = this.#latest;
      const isResponse = input.kind === "message" && input.message.kind === "heartbeatResponse";
      if (!isResponse || context === undefined) return super.step(input);
      return super.step({ ...input, message: { ...input.message, context } });
    }

    override takeReady(): Ready {
      const ready = super.takeReady();
      this.#latest = ready.sendNow.find(({ kind }) => kind === "heartbeat")?.context ?? this.#latest;
      return ready;
    }
  };
}

function joiningReads(): CoreClass {
  return class extends Core {
    #first: string | undefined;
    #ticks = 0;
    readonly #joined: string[] = [];

    override step(input: Input): StepResult {
      // A request that never gets a response must not block later reads forever.
      if (input.kind === "tick" && this.#first !== undefined && ++this.#ticks > 10) this.#first = undefined;
      if (input.kind !== "readIndex") return super.step(input);
      if (this.#first !== undefined) {
        this.#joined.push(input.context);
        return "ok";
      }
      const result = super.step(input);
      if (result === "ok") {
        this.#first = input.context;
        this.#ticks = 0;
      }
      return result;
    }

    override takeReady(): Ready {
      const real = super.takeReady();
      const response = real.readStates.find(({ context }) => context === this.#first);
      if (response === undefined) return real;
      this.#first = undefined;
      const joined = this.#joined.splice(0).map((context) => ({ context, index: response.index }));
      return { ...real, readStates: [...real.readStates, ...joined] };
    }
  };
}

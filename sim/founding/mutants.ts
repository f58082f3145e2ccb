import { type AssembleOptions, readIdentity } from "#node";
import { joinReplyCodec, joinRequestCodec } from "#proto";
import type { WireHandler } from "#transport";
import type { Experiment } from "../mutants/hunt.ts";
import { noCluster, runFounding } from "./run.ts";

/** A deliberate bug in the founding of a cluster. */
interface FoundingMutant extends Pick<Experiment, "name" | "stalls"> {
  readonly adjust: (options: AssembleOptions) => AssembleOptions;
}

const foundingMutants: readonly FoundingMutant[] = [
  {
    name: "majority-founds",

    adjust: ({ founding, ...options }) =>
      founding === undefined
        ? options
        : { ...options, founding: { ...founding, expect: Math.floor(founding.expect / 2) + 1 } },
  },
  { name: "pledge-not-synced", adjust: withoutPledgeSync },
  { name: "silence-releases-pledge", adjust: withSilenceAsRelease },
  {
    name: "decision-not-learned",
    stalls: noCluster,

    adjust: (options) =>
      withInbox(options, (handler) => (subject, data, noResponders) => {
        if (!isMemberResponse(data)) handler(subject, data, noResponders);
      }),
  },
];

export const foundingExperiments: readonly Experiment[] = foundingMutants.map(({ adjust, ...mutant }) => ({
  ...mutant,
  run(seed, isMutated) {
    const { violation, events } = runFounding(seed, {
      isolatesFounder: true,
      ...(isMutated ? { adjust } : {}),
    });
    return violation && { violation, report: [`seed ${seed}: ${violation.message}`, ...events].join("\n  ") };
  },
}));

/** Syncs a node's first identity and its membership, but nothing between them. */
function withoutPledgeSync(options: AssembleOptions): AssembleOptions {
  const { engine } = options;
  const write = engine.write.bind(engine);
  engine.write = (batch, mode, done) => {
    if (readIdentity(engine)?.kind !== "joining") return write(batch, mode, done);
    write(batch, { sync: false }, (error) => {
      // A write without a sync may complete before `write` has returned.
      options.clock.soon(() => {
        if (readIdentity(engine)?.kind === "member") write(engine.batch(), mode, done);
        else done(error);
      });
    });
  };
  return options;
}

/** A coordinator that does not respond to a poll counts as having abandoned its proposal. */
function withSilenceAsRelease(options: AssembleOptions): AssembleOptions {
  const { wire, engine, clock } = options;
  const publish = wire.publish.bind(wire);
  let deliver: WireHandler | undefined;
  let released = "";
  wire.publish = (subject, data, reply) => {
    const request =
      data[flagsAt] === flagJoin && data[kindAt] !== responseKind
        ? joinRequestCodec.decode(data.subarray(headerBytes))
        : undefined;
    const round = request?.kind === "probe" ? request.poll?.round : undefined;
    const identity = round === undefined ? undefined : readIdentity(engine);
    const pledge = identity?.kind === "joining" ? identity.pledge : undefined;
    const coordinator = pledge?.founders[0];
    if (
      round !== undefined &&
      pledge !== undefined &&
      coordinator !== undefined &&
      pledge.secret !== released
    ) {
      const header = Uint8Array.from(data.subarray(0, headerBytes)).fill(responseKind, kindAt, kindAt + 1);
      const body = joinReplyCodec.encode({
        kind: "candidate",
        round,
        candidate: { ...coordinator, terms: pledge.terms },
      });
      // A real response arrives later in the round, and takes the place of this one.
      clock.soon(() => deliver?.(subject, Buffer.concat([header, body]), false));
      clock.after(releaseAfterMs, () => {
        released = pledge.secret;
      });
    }
    return publish(subject, data, reply);
  };
  return withInbox(options, (handler) => {
    deliver = handler;
    return handler;
  });
}

/** The layout of a join packet (`transport/mesh/join.ts`). */
const headerBytes = 7;
const flagsAt = 1;
const flagJoin = 8;
const kindAt = 2;
const responseKind = 2;
/** The forged responses end after this time, so that the node then sees the coordinator as absent. */
const releaseAfterMs = 2_000;

/** Wraps the handler of a node's first subscription, which receives responses until it is a member. */
function withInbox(options: AssembleOptions, wrap: (handler: WireHandler) => WireHandler): AssembleOptions {
  const { wire, engine } = options;
  if (readIdentity(engine)?.kind === "member") return options;
  const subscribe = wire.subscribe.bind(wire);
  wire.subscribe = (subject, handler) => {
    wire.subscribe = subscribe;
    return subscribe(subject, wrap(handler));
  };
  return options;
}

function isMemberResponse(data: Uint8Array): boolean {
  if (data[flagsAt] !== flagJoin || data[kindAt] !== responseKind) return false;
  return joinReplyCodec.decode(data.subarray(headerBytes)).kind === "member";
}

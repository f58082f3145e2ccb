import {
  type ActivitySample,
  type ApiType,
  addressOf,
  diagnosisCodecs as codecs,
  type DiagnosisRequest,
  diagnosisMethod,
  monitorMethod,
  monitorRequestCodec,
  nodeOf,
  type RouteNode,
  type SampleSeries,
} from "#proto";
import { type ActivityQuery, latencyBoundsMs } from "#router/http";
import { rounded } from "#runtime";
import { ActivityLog, sampleIntervalMs, sumSamples, windowMs } from "./activity.ts";
import { KeptSamples } from "./kept-samples.ts";
import { type MonitorPeers, type Peer, type PeersOptions, type Question, routerName } from "./peers.ts";

/** The nodes that keep a copy of a process's samples, and how many are tried to find them. */
const keepers = 2;
const candidatesMax = 6;

export function diagnosisQuestion<T>(request: DiagnosisRequest, decode: Question<T>["decode"]): Question<T> {
  return { method: diagnosisMethod, body: codecs.request.encode(request), decode };
}

/**
 * The samples of all processes. Each process has its own, and sends every new one to two nodes, so that its
 * past stays in the charts after it has died or restarted.
 */
export class Charts {
  readonly log: ActivityLog;
  readonly kept: KeptSamples;
  readonly #options: PeersOptions;
  readonly #peers: MonitorPeers;
  readonly #name: string;
  /** This process's name in the other processes' lists. It differs from `#name` for a stateless router. */
  readonly #listedName: string;

  constructor(options: PeersOptions & { readonly name: string }, peers: MonitorPeers) {
    const { self } = options.service.mesh;
    this.#options = options;
    this.#peers = peers;
    this.#name = options.name;
    this.#listedName = nodeOf(self) === undefined ? routerName(self) : options.name;
    this.kept = new KeptSamples(options.clock);
    this.log = new ActivityLog(options.clock, () => {
      const candidates = keeperCandidates(options.knownNodes(), nodeOf(self));
      for (let i = 0; i < keepers; i++) this.#copyToNext(candidates);
    });
  }

  /** @param done - receives undefined if `only` names no process, and no samples are kept under it */
  activity(query: ActivityQuery, done: (activity: ApiType<"Activity"> | undefined) => void): void {
    // A stateless router lists itself by its own name, but a node of that name takes precedence.
    const isOwn = query.only === this.#name && this.#peers.nodes().every(({ name }) => name !== this.#name);
    const only = isOwn ? this.#listedName : query.only;
    const startMs = Math.floor(this.#options.clock.wallMicros() / 1_000) - windowMs - sampleIntervalMs;
    const afterMs = Math.max(query.afterMs, startMs);
    const isWanted = ({ name }: { readonly name: string }): boolean => name === (only ?? name);
    const body = monitorRequestCodec.encode({ kind: "activity", afterMs });
    const question = { method: monitorMethod, body, decode: codecs.activity.decode };
    this.#peers.all((peers) =>
      this.#peers.gather(peers.filter(isWanted), question, ({ found, missing }) => {
        const own = [{ name: this.#listedName, samples: this.log.after(afterMs) }].filter(isWanted);
        const live = [...own, ...found.map(([name, { samples }]) => ({ name, samples }))];
        const nodes = this.#peers.nodes().filter(({ name }) => !missing.includes(name));
        this.#withCopies(live, nodes, { afterMs, only }, (samples) => {
          if (live.length + missing.length + samples.length === 0) return done(undefined);
          const sources = live.map(({ name, samples: some }) => {
            const last = some.at(-1);
            return {
              name: name === this.#listedName ? this.#name : name,
              requests_per_s: last === undefined ? null : rounded(last.reads + last.writes),
            };
          });
          const sums = sumSamples(samples, latencyBoundsMs, { withResources: only !== undefined });
          done({ interval_ms: sampleIntervalMs, samples: sums, sources, missing });
        });
      }),
    );
  }

  /** Adds the copies of the samples that `live` lacks, each once. */
  #withCopies(
    live: readonly SampleSeries[],
    nodes: readonly Peer[],
    { afterMs, only }: ActivityQuery,
    done: (samples: readonly ActivitySample[]) => void,
  ): void {
    const known = live.flatMap(({ name, samples }) =>
      samples.slice(0, 1).map(({ atMs }) => ({ name, atMs })),
    );
    const request = { kind: "kept", afterMs, known, ...(only === undefined ? {} : { only }) } as const;
    this.#peers.gather(nodes, diagnosisQuestion(request, codecs.keptSeries.decode), ({ found }) => {
      const all = [...this.kept.select(request), ...found.flatMap(([, { series }]) => series), ...live];
      const unique = new Map(
        all.flatMap(({ name, samples }) => samples.map((one) => [`${one.atMs} ${name}`, one] as const)),
      );
      done([...unique.values()]);
    });
  }

  /** Sends the latest sample to the next candidate that responds, and all samples if it lacks some. */
  #copyToNext(candidates: Peer[]): void {
    const keeper = candidates.shift();
    const own = this.log.after(0);
    const fromMs = own[0]?.atMs;
    if (keeper === undefined || fromMs === undefined) return;
    const send = (samples: readonly ActivitySample[], done: (count: number | undefined) => void): void => {
      const request = { kind: "keep", series: { name: this.#listedName, samples }, fromMs } as const;
      const question = diagnosisQuestion(request, codecs.keptCount.decode);
      this.#peers.gather([keeper], question, ({ found }) => done(found[0]?.[1].count));
    };
    send(own.slice(-1), (count) => {
      if (count === undefined) this.#copyToNext(candidates);
      else if (count < own.length) send(own, () => {});
    });
  }
}

/**
 * The nodes of one host fail together, and often have consecutive ids. The candidates therefore start halfway
 * around the ring of ids, and those with this node's host in their address come last.
 * @param self - undefined for a stateless router
 */
export function keeperCandidates(nodes: readonly RouteNode[], self: number | undefined): Peer[] {
  const ring = nodes.toSorted((a, b) => a.id - b.id);
  const at = ring.findIndex(({ id }) => id === self);
  const start = (at + Math.ceil(ring.length / 2)) % ring.length;
  const hostOf = (node: RouteNode | undefined): string | undefined => node?.http.replace(/:\d+$/, "");
  const isNear = (node: RouteNode): number => Number(hostOf(node) === hostOf(ring[at]));
  return [...ring.slice(start), ...ring.slice(0, start)]
    .filter(({ id }) => id !== self)
    .sort((a, b) => isNear(a) - isNear(b))
    .slice(0, candidatesMax)
    .map(({ id, name }) => ({ name, address: addressOf(id) }));
}

/**
 * A stateless router of cluster version 4, made of the current one: it reports no version, uses nothing that
 * is newer, and cannot decode what version 5 added to the shards' responses.
 * @module
 */
import { AssembledRouter, ClusterClock } from "#node";
import { joinAsRouter } from "#placement";
import {
  decode,
  decodeRegisterReply,
  encode,
  encodeRegisterReply,
  kvMethods,
  placementMethods,
  readReadResponse,
  readWriteResponse,
} from "#proto";
import { JoinExchange, type Rpc } from "#transport";
import type { Assembly } from "../cluster/assembly.ts";

export const oldVersion = 4;

export interface OldRouterObserver {
  /** Called when a registration is sent. The function that it returns is called if placement accepts it. */
  readonly onRegister: () => () => void;
  readonly onUndecodable: (what: string) => void;
}

export function oldRouterAssembly(observer: OldRouterObserver): Assembly["router"] {
  return (parts, done) => {
    const { name, cluster: clusterName, wire, clock, logger } = parts;
    const self = `x${name}`;
    const joins = new JoinExchange({ clusterName, self, wire, logger });
    const request: JoinExchange["request"] = (_, onResponse) => joins.request(encode(["router"]), onResponse);
    joinAsRouter({ joins: { request }, clock }, Number.POSITIVE_INFINITY, (welcome) => {
      joins.close();
      if (welcome === undefined) return;
      const own = { ...parts, clock: new ClusterClock({ ...parts, self, isRouter: true }) };
      const assembled = new AssembledRouter(own, self, { ...welcome, clusterVersion: oldVersion });
      registerWithoutVersion(assembled.rpc, observer);
      rejectNewResponses(assembled.rpc, observer);
      const { router, services, routes } = assembled;
      const kill = (): void => assembled.kill();
      const stop = (stopped: () => void): void => {
        kill();
        stopped();
      };
      const ready = (): boolean => assembled.ready();
      done({ ok: true, process: { clock: own.clock, router, services, routes, ready, stop, kill } });
    });
  };
}

function registerWithoutVersion(rpc: Rpc, { onRegister }: OldRouterObserver): void {
  const call = rpc.call.bind(rpc);
  rpc.call = (to, method, body, timeoutMs, done) => {
    if (method !== placementMethods.register) return call(to, method, body, timeoutMs, done);
    const onAccepted = onRegister();
    // `supports` is the last field.
    call(to, method, encode((decode(body) as unknown[]).slice(0, -1)), timeoutMs, (result) => {
      if (!result.ok) return done(result);
      const reply = decodeRegisterReply(result.body);
      if (reply.kind !== "ok") return done(result);
      onAccepted();
      done({ ...result, body: encodeRegisterReply({ ...reply, clusterVersion: oldVersion }) });
    });
  };
}

/** Truncates such a response, so that the router's decoder rejects it as the old one would. */
function rejectNewResponses(rpc: Rpc, { onUndecodable }: OldRouterObserver): void {
  const send = rpc.send.bind(rpc);
  rpc.send = (to, method, request, bytes) => {
    const onResponse = request.onResponse.bind(request);
    request.onResponse = (message, start, end) => {
      const novelty = noveltyOf(method, message, start, end);
      if (novelty !== undefined) onUndecodable(novelty);
      onResponse(message, start, novelty === undefined ? end : start + 1);
    };
    send(to, method, request, bytes);
  };
}

function noveltyOf(method: number, ...body: Parameters<typeof readReadResponse>): string | undefined {
  if (method === kvMethods.write) {
    const { result, timing } = readWriteResponse(...body);
    if (result.kind === "locked") return "locks";
    return timing === undefined ? undefined : "timings";
  }
  if (method !== kvMethods.read) return undefined;
  const { result } = readReadResponse(...body);
  return result.kind === "found" && result.stored.lease !== undefined ? "leased keys" : undefined;
}

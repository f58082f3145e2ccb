/** The first seconds of a new cluster, under the load of an ordinary service. @module */
import { until } from "#test/support";
import type { HostPort, System } from "../../load/requests.ts";
import { entrantsOf, type Run, withContender } from "../../run.ts";
import { urlOf } from "../../servers/served.ts";
import { Application, labelOf, type Origin, originOf } from "../client/application.ts";
import { serviceClients } from "../service/measure.ts";
import type { ServiceResult, ServiceRound, ServiceSpec } from "../service/process.ts";
import { perSecond } from "./rows.ts";

export interface StartSample extends Origin {
  /** From the start of the command. */
  readonly firstWriteMs: number;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly failures: number;
}

const firstSecondsMs = 5_000;
const attemptMs = 500;

/** Each entrant keeps one application, which an unmeasured start warms. One cluster runs at a time. */
export async function measureStarts(options: Run): Promise<readonly StartSample[]> {
  const { starts, keys, valueBytes, scope, log } = options;
  const targets = entrantsOf(options).map((entrant) => {
    const system = entrant.name === "etcd" ? "etcd" : "kvorum";
    const spec: ServiceSpec = {
      system,
      client: entrant.client,
      urls: [],
      keys,
      valueBytes,
      clients: serviceClients,
    };
    const application = new Application<ServiceRound, ServiceResult>(spec, "../service/process");
    scope.defer(() => application.stop());
    return { entrant, system, application } as const;
  });
  const samples: StartSample[] = [];
  for (let start = 0; start <= starts; start++) {
    for (const { entrant, system, application } of start % 2 === 1 ? targets : targets.toReversed()) {
      const load = async (hosts: readonly HostPort[]): Promise<ServiceResult & { firstWriteMs: number }> => {
        const launchedMs = performance.now();
        await untilWritten(system, hosts);
        const firstWriteMs = performance.now() - launchedMs;
        const seed = `${options.seed}/${start}`;
        const round = { perSecond, durationMs: firstSecondsMs, seed, newCluster: hosts.map(urlOf) };
        return { ...(await application.run(round)), firstWriteMs };
      };
      let loaded: ReturnType<typeof load> | undefined;
      const onLaunch = (hosts: readonly HostPort[]): void => {
        loaded = load(hosts);
        // It is awaited below, unless the cluster fails to start.
        loaded.catch(() => {});
      };
      await withContender(options, entrant, { onLaunch }, async (contender) => {
        if (loaded === undefined) throw new Error("the cluster did not report its launch");
        const { firstWriteMs, p50Us, p99Us, failures, lastFailure } = await loaded;
        contender.assertAlive();
        if (failures > 0) log(`${failures} calls failed, the last with ${lastFailure}`);
        const figures = [firstWriteMs, p50Us / 1000, p99Us / 1000].map(Math.round).join(", ");
        log(`${start}/${starts} ${labelOf(entrant)}: ms to the first write, p50 and p99: ${figures}`);
        if (start > 0) samples.push({ ...originOf(entrant), firstWriteMs, p50Us, p99Us, failures });
      });
    }
  }
  return samples;
}

/** Tries the nodes in turn, without a client's backoff. */
async function untilWritten(system: System, hosts: readonly HostPort[]): Promise<void> {
  const [path, request] =
    system === "etcd"
      ? ["/v3/kv/put", { method: "POST", body: JSON.stringify({ key: btoa("first") }) }]
      : ["/v1/kv/first", { method: "PUT", body: "" }];
  let attempts = 0;
  const write = async (): Promise<boolean> => {
    const url = urlOf(hosts[attempts++ % hosts.length] as HostPort);
    const response = await fetch(`${url}${path}`, { ...request, signal: AbortSignal.timeout(attemptMs) });
    await response.arrayBuffer();
    return response.ok;
  };
  await until("a write succeeds", write, { everyMs: 20 });
}

/**
 * The launcher and the workload, for the benchmarks. Programs that the package ships must not import
 * this. @module
 */

export { freePorts } from "#transport/testing/ports";
export { buildRelease } from "../upgrade/release-build.ts";
export { assertHistory } from "./client/admin.ts";
export type { HttpClient } from "./client/http.ts";
export { launchChromium } from "./launcher/chromium.ts";
export { Cluster } from "./launcher/cluster.ts";
export { Commands } from "./launcher/commands.ts";
export { DelayProxy } from "./launcher/delay-proxy.ts";
export { Dev, devPorts } from "./launcher/dev.ts";
export { inheritedEnvironment, ManagedProcess } from "./launcher/processes.ts";
export { startRedisCluster } from "./launcher/redis-cluster.ts";
export { root } from "./launcher/root.ts";
export { Scope } from "./launcher/scope.ts";
export { type DiskDelays, SlowDisk } from "./launcher/slow-disk.ts";
export { until } from "./wait.ts";
export { type CallResult, Recorder } from "./workload/recorder.ts";
export { type Audit, isSuccess, Workload } from "./workload/workload.ts";

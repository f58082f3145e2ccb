/**
 * The options of a server. Every `kvorum` command may load this module, so it imports nothing heavy.
 * @module
 */

export type { CpuCounters, CpuSource } from "../load/cpu-source.ts";
export { addressText, type HostPort } from "./address.ts";
export {
  type ClusterChoices,
  type FirstHistory,
  firstHistory,
  firstLayout,
  type Layout,
  type Partition,
} from "./new-cluster.ts";
export type {
  BootstrapOptions,
  NodeOptions,
  RouterOptions,
  RunningServer,
  ServerOptions,
} from "./options.ts";
export { PermanentError } from "./permanent-error.ts";
export { buildCommit, packageVersion } from "./version.ts";

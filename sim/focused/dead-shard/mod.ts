/**
 * R111: two shards stay without a quorum under calls of every kind, with the limits scaled down. Every call
 * that needs only healthy shards succeeds.
 * @module
 */

import type { Focus } from "../run.ts";
import { plan } from "./layout.ts";
import { mutants } from "./mutants.ts";
import { phasesWith } from "./phases.ts";

export const deadShard: Focus = {
  name: "dead-shard",
  plan,
  phases: phasesWith(),
  mutants,
};

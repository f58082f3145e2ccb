import type { Backend, Service } from "#router/http";
import { raftStatus, riotAdmin } from "../cluster.ts";
import { CompatService } from "../service.ts";
import { riotBucket, riotBucketKey, riotBuckets, riotValue } from "./riot.ts";
import { stcacheGet, stcacheSet } from "./stcache.ts";
import { keyRoute, rastoreRoute } from "./text-maps.ts";

export interface LegacyOptions {
  /** Reports absent keys as the original systems do, and adds the paths `/get`, `/set` and `/status`. */
  readonly isStrict: boolean;
}

/** Creates the service for the legacy APIs (`/key`, `/rastore`, `/riot`), which share the main port. */
export function legacyService({ isStrict }: LegacyOptions): (backend: Backend) => Service {
  const routes = {
    textKey: keyRoute(isStrict),
    rastore: rastoreRoute(isStrict),
    riot: riotValue,
    riotBuckets,
    riotBucket,
    riotBucketKey,
    riotAdmin,
  };
  const strict = { stcacheGet, stcacheSet, raftStatus };
  return (backend) => new CompatService(isStrict ? { ...routes, ...strict } : routes, backend);
}

import type { Behind, Service } from "#router/http";
import { raftStatus, riotAdmin } from "../cluster.ts";
import { FormService } from "../service.ts";
import { riotBucket, riotBucketKey, riotBuckets, riotValue } from "./riot.ts";
import { stcacheGet, stcacheSet } from "./stcache.ts";
import { keyForm, rastoreForm } from "./text-maps.ts";

export interface EarlierOptions {
  /** Answers absent keys as those systems do, and has paths that others may want for themselves. */
  readonly isStrict: boolean;
}

/** `/key`, `/rastore` and `/riot`, beside the API. */
export function earlierForms({ isStrict }: EarlierOptions): (behind: Behind) => Service {
  const routes = {
    textKey: keyForm(isStrict),
    rastore: rastoreForm(isStrict),
    riot: riotValue,
    riotBuckets,
    riotBucket,
    riotBucketKey,
    riotAdmin,
  };
  const strict = { stcacheGet, stcacheSet, raftStatus };
  return (behind) => new FormService(isStrict ? { ...routes, ...strict } : routes, behind);
}

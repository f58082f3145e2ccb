import { type Attribution, type DeleteSlice, deleteSliceKey, encodeDeleteSlice, type Sliced } from "#proto";
import type { Context } from "../../core/calls/call.ts";
import type { InFlightPermit } from "../../core/calls/in-flight.ts";
import { WriteCall } from "../../core/calls/write-call.ts";
import { type Failure, type Served, unexpectedResponse } from "../../core/outcome.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { attributionIn } from "../../core/write-identity.ts";

export interface SliceWrite {
  /** The keyspace for which the keys were encoded. A later one of the same name may encode them otherwise. */
  readonly routes: KeyspaceRoutes;
  readonly slice: DeleteSlice;
  readonly attribution: Attribution | undefined;
  readonly isRebuild?: boolean | undefined;
}

export type SliceOutcome = (Served & Sliced) | Failure;

/** Has one slice of a range delete applied, at most once, by the shard that holds its start (R23). */
export function sendSlice(
  context: Context,
  write: SliceWrite,
  timeoutMs: number,
  permit: InFlightPermit,
  done: (outcome: SliceOutcome) => void,
): void {
  const { routes, slice } = write;
  const attribution = attributionIn(write, routes);
  const call = new WriteCall(
    context,
    routes,
    deleteSliceKey(slice),
    { kind: "slice", body: encodeDeleteSlice(slice), attribution },
    timeoutMs,
    permit,
    (outcome) =>
      done(
        outcome.kind === "failed"
          ? outcome
          : unexpectedResponse(context.stats, outcome.kind, { attempts: outcome.attempts }),
      ),
    ({ response, shard, servedBy, attempts }) => {
      const served = { shard, servedBy, attempts };
      if (response.kind === "sliced") done({ ...response, ...served });
      else done(unexpectedResponse(context.stats, response.kind, served));
    },
  );
  call.isRebuild = write.isRebuild === true;
  call.advance();
}

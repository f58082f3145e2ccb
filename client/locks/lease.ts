import { callOptions } from "../arguments/arguments.ts";
import { addChecks } from "../arguments/check.ts";
import { spanOf } from "../arguments/duration.ts";
import { onAbort } from "../base/abort.ts";
import { handlesOf, releaseMsMax } from "../base/handles.ts";
import type { Call, Lease, LeaseOptions } from "../base/types.ts";
import type { Caller } from "../requests/caller.ts";
import { callJson, jsonPost } from "../requests/space.ts";
import { Renewal, renewableMs } from "./renewal.ts";

export async function grantLease(caller: Caller, { ttl, ...call }: LeaseOptions): Promise<Lease> {
  const ttlMs = renewableMs(ttl, "lease");
  const { others } = handlesOf(caller);
  others.checkOpen();
  const startMs = caller.seams.nowMs();
  const request = { ...jsonPost("/v1/leases", { ttl: spanOf(ttlMs) }), once: true };
  // A grant that took longer would leave no time for the first renewal.
  const timeout = Math.min(ttlMs / 2, caller.timeoutMs(call));
  const { id } = await callJson<{ id: string }>(caller, request, { ...call, timeout });
  const path = `/v1/leases/${id}`;
  const renew = { method: "POST", path: `${path}/renew` } as const;
  const renewal = new Renewal(caller.seams, ttlMs, startMs, (options) =>
    caller.tracer.untraced(() => caller.call(renew, options)),
  );
  const revoke = async (options?: Call): Promise<void> => {
    renewal.stop("the lease was revoked");
    await caller.call({ method: "DELETE", path }, options);
  };
  onAbort(
    renewal.lost,
    others.add(() => revoke({ timeout: releaseMsMax }).catch(() => {})),
  );
  const lease: Lease = {
    id,
    get lost() {
      return renewal.lost;
    },
    revoke,
    // If this fails, the lease expires.
    [Symbol.asyncDispose]: () => revoke().catch(() => {}),
  };
  return addChecks(lease, "", () => caller, { rejecting: { revoke: { options: callOptions } } });
}

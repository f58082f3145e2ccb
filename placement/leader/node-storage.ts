import {
  addressOf,
  type NodeId,
  nodeStorageMethod,
  type StorageRequest,
  type StorageStatus,
  storageRequestCodec,
  storageStatusCodec,
  tryDecode,
} from "#proto";
import type { PlacementDependencies } from "../dependencies.ts";

/** Shorter than a router's admin attempt, which must get a response even if the node fails. */
const timeoutMsMin = 1_000;
const roundTripsMin = 2;

/** Calls a node's storage service. `done` receives undefined if there is no valid response in time. */
export function callStorage(
  { rpc, host }: Pick<PlacementDependencies, "rpc" | "host">,
  node: NodeId,
  request: StorageRequest,
  done: (status: StorageStatus | undefined) => void,
): void {
  const timeoutMs = Math.max(timeoutMsMin, roundTripsMin * host().roundTripMs);
  rpc.call(addressOf(node), nodeStorageMethod, storageRequestCodec.encode(request), timeoutMs, (result) =>
    done(result.ok ? tryDecode(storageStatusCodec.decode, result.body) : undefined),
  );
}

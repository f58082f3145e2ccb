import {
  addressOf,
  type NodeId,
  nodeStorageMethod,
  ProtocolError,
  type StorageRequest,
  type StorageStatus,
  storageRequestCodec,
  storageStatusCodec,
} from "#proto";
import type { PlacementDependencies } from "../dependencies.ts";

/** Shorter than a router's admin attempt, which must get a response even if the node fails. */
const timeoutMs = 1_000;

/** Calls a node's storage service. `done` receives undefined if there is no valid response in time. */
export function callStorage(
  rpc: PlacementDependencies["rpc"],
  node: NodeId,
  request: StorageRequest,
  done: (status: StorageStatus | undefined) => void,
): void {
  rpc.call(addressOf(node), nodeStorageMethod, storageRequestCodec.encode(request), timeoutMs, (result) =>
    done(result.ok ? readStatus(result.body) : undefined),
  );
}

function readStatus(body: Uint8Array): StorageStatus | undefined {
  try {
    return storageStatusCodec.decode(body);
  } catch (error) {
    if (error instanceof ProtocolError) return undefined;
    throw error;
  }
}

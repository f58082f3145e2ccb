/**
 * The init container of a node or NATS server: stores the zone of its machine for node.sh or nats.sh. The
 * zone is read from the pod's own endpoint, which needs no right outside the namespace, as reading the Node
 * would.
 * @module
 */
import { renameSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { kubernetes, log, messageOf, variable } from "./api.mjs";

const [service = "nodes", file = "/var/lib/kvorum/zone"] = process.argv.slice(2);
const waitMs = 60_000;

async function zone() {
  const selector = encodeURIComponent(`kubernetes.io/service-name=${variable("CLUSTER")}-${service}`);
  /** @type {{ items: { endpoints: { zone?: string, targetRef?: { uid: string } }[] | null }[] }} */
  const slices = await kubernetes(
    "GET",
    "apis/discovery.k8s.io/v1",
    `endpointslices?labelSelector=${selector}`,
  );
  const endpoints = slices.items.flatMap((slice) => slice.endpoints ?? []);
  const own = endpoints.find(({ targetRef }) => targetRef?.uid === variable("POD_UID"));
  if (own === undefined) throw new Error("this pod has no endpoint yet");
  return own.zone ?? "";
}

// Neither an unavailable API server nor a full volume may keep a pod from starting.
for (const endMs = performance.now() + waitMs; ; await sleep(500)) {
  try {
    const found = await zone();
    writeFileSync(`${file}.new`, found);
    renameSync(`${file}.new`, file);
    log(found === "" ? "the machine has no label topology.kubernetes.io/zone" : `the zone is ${found}`);
    break;
  } catch (error) {
    if (performance.now() < endMs) continue;
    log(`the pod keeps the zone of its last start: ${messageOf(error)}`);
    break;
  }
}

import { expect, it } from "vitest";
import { nextStep } from "../../deploy/helm/kvorum/files/scripts/rollout.mjs";

const nowMs = 1_000_000;

/**
 * Each letter is a pod, in upper case if it is up to date: r is ready, j has just become ready, u is unready,
 * l has long been unready, c crashes, b runs between two crashes, s stops, and - is missing.
 * @param {string} name
 * @param {string} letters
 * @returns {import("../../deploy/helm/kvorum/files/scripts/rollout.mjs").Group}
 */
function groupOf(name, letters) {
  const metadata = { name, uid: "", generation: 1 };
  const pods = [...letters].flatMap((letter, at) => {
    const kind = letter.toLowerCase();
    const labels = { "controller-revision-hash": letter === kind ? "old" : "new" };
    const lastTransitionTime = new Date("ju".includes(kind) ? nowMs - 1_000 : 0).toISOString();
    const conditions = [
      { type: "Ready", status: "rjs".includes(kind) ? "True" : "False", lastTransitionTime },
    ];
    const container = { state: kind === "c" ? {} : { running: {} }, restartCount: Number(kind === "b") };
    const status = { conditions, containerStatuses: [container] };
    const deletion = kind === "s" ? { deletionTimestamp: lastTransitionTime } : {};
    return kind === "-"
      ? []
      : { metadata: { ...metadata, name: `${name}-${at}`, labels, ...deletion }, status };
  });
  const spec = {
    replicas: letters.length,
    minReadySeconds: 15,
    template: { spec: { containers: [] } },
  };
  return { set: { metadata, spec, status: { observedGeneration: 1, updateRevision: "new" } }, pods };
}

it.each([
  ["rrr", "rrr", false, "evict node-2"],
  ["rrr", "rrr", true, "wait"],
  ["RRR", "rrr", false, "evict nats-2"],
  ["RRR", "RRR", true, "done"],
  ["rrJ", "rrr", false, "wait"],
  ["rr-", "rrr", false, "wait"],
  ["rrC", "rrr", false, "wait"],
  ["rrr", "rrs", false, "wait"],
  ["RRU", "rrr", false, "wait"],
  ["crr", "rrr", true, "delete node-0"],
  ["rcC", "rrr", true, "wait"],
  ["rcB", "rrr", true, "wait"],
  ["rc-", "rrr", true, "wait"],
  ["rcs", "rrr", true, "wait"],
  ["rrC", "c", true, "wait"],
  ["rcU", "rrr", true, "delete node-1"],
  ["cRC", "rrr", true, "delete node-0"],
  ["ccC", "rrr", true, "delete node-1"],
  ["urr", "rrr", false, "delete node-0"],
  ["urr", "rrr", true, "wait"],
  ["urr", "rrs", false, "wait"],
  ["uuu", "RRR", true, "wait"],
  ["lll", "RRR", true, "delete node-2"],
])(
  "R72: with nodes %s and NATS %s (needed: %s), the controller's step is %s",
  async (nodes, nats, isNeeded, want) => {
    const whyNeeded = () => Promise.resolve(isNeeded ? "needed" : undefined);
    const step = await nextStep(groupOf("node", nodes), groupOf("nats", nats), nowMs, whyNeeded);
    expect("pod" in step ? `${step.kind} ${step.pod.metadata.name}` : step.kind).toBe(want);
  },
);

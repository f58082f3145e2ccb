/** Runs one pass of the chart's controller against models of both APIs. */
import { expect, it, vi } from "vitest";

const scripts = "../../deploy/helm/kvorum/files/scripts";

/**
 * The StatefulSets have no marks yet, and all pods are outdated.
 * @param {number} version - of the cluster
 * @returns {Promise<string>} the last line of the controller's log
 */
async function firstPass(version) {
  const ready = { type: "Ready", status: "True", lastTransitionTime: "2020-01-01T00:00:00Z" };
  const pod = { metadata: { name: "db-0", uid: "a" }, status: { conditions: [ready] } };
  const newSet = () => ({
    metadata: { name: "db", annotations: { "kvorum/checksum": "db" } },
    spec: { replicas: 1 },
    status: { updateRevision: "new" },
  });
  let last = "";
  vi.resetModules();
  vi.doMock("node:http", () => ({ default: {}, createServer: () => ({ listen() {} }) }));
  vi.doMock("node:timers/promises", () => ({ setTimeout: () => Promise.reject(new Error("ended")) }));
  vi.doMock(`${scripts}/api.mjs`, async (original) => ({
    ...(await original()),
    variable: (/** @type {string} */ name) => (name === "PREVIOUS_VERSION" ? "10" : "db"),
    log: (/** @type {string} */ line) => {
      last = line;
    },
    /** @param {string} _method @param {string} _group @param {string} path */
    kubernetes: async (_method, _group, path) => (path.startsWith("pods?") ? { items: [pod] } : newSet()),
    admin: async () => ({ version }),
    adminList: async () => [],
  }));
  const on = vi.spyOn(process, "on").mockReturnThis();
  await expect(import(`${scripts}/controller.mjs`)).rejects.toThrow("ended");
  on.mockRestore();
  return last;
}

it("R141: the controller restarts no pod of a cluster that it has just found to be too old", async () => {
  expect(await firstPass(9)).toContain("cluster version 9 is too old");
  expect(await firstPass(10)).toBe("waiting: db-0 is restarting");
});

/**
 * Runs the chart's hook against models of both APIs, at moments that a real cluster cannot be made to hit.
 */
import { beforeEach, expect, it, vi } from "vitest";

const scripts = "../../deploy/helm/kvorum/files/scripts";
const nodeAt = (/** @type {number} */ ordinal, membership = "active") => ({
  name: `db-${ordinal}`,
  liveness: "up",
  membership,
  replicas: membership === "decommissioned" ? 0 : 4,
  labels: {},
});
const newWorld = () => ({
  nodes: [0, 1, 2, 3, 4].map((ordinal) => nodeAt(ordinal)),
  /** @type {Record<string, string>} */
  marks: {},
  /** Runs before each call of the admin API. */
  before: (/** @type {string} */ _path) => {},
});
let world = newWorld();
beforeEach(() => {
  world = newWorld();
});

/**
 * @param {string} _method @param {string} _group @param {string} path
 * @param {{ metadata?: { annotations: object } }} [patch]
 */
function kubernetes(_method, _group, path, patch) {
  // The claims have no labels, as after a restore.
  const claims = world.nodes.map(({ name }) => ({
    metadata: { name: `data-${name}` },
    status: { phase: "Bound" },
  }));
  if (path.startsWith("persistentvolumeclaims"))
    return { items: path.includes("labelSelector") ? [] : claims };
  const marks = Object.entries({ ...world.marks, ...patch?.metadata?.annotations });
  world.marks = Object.fromEntries(marks.filter(([, value]) => value !== null));
  const spec = {
    replicas: 5,
    template: { spec: { containers: [] } },
  };
  return { metadata: { name: "db", annotations: world.marks }, spec };
}

/** @param {string} _method @param {string} path */
function admin(_method, path) {
  world.before(path);
  if (path === "cluster") return { placement: { members: ["db-0", "db-1", "db-2"] } };
  if (path === "keyspaces") return [{ name: "default", replicas: 3 }];
  const [, name, action] = path.split("/");
  const next = action === "decommission" ? "decommissioned" : "active";
  if (action !== undefined)
    world.nodes = world.nodes.map((node) => (node.name === name ? nodeAt(Number(name?.at(-1)), next) : node));
  return name === undefined ? world.nodes : world.nodes.find((node) => node.name === name);
}

/** @param {number} replicaCount @returns {Promise<string>} the last line of the hook's log */
async function hook(replicaCount) {
  let last = "";
  const wanted = JSON.stringify({ replicaCount, tls: false, identity: {}, digests: {} });
  vi.resetModules();
  vi.doMock("node:timers/promises", () => ({ setTimeout: async () => {} }));
  vi.doMock(`${scripts}/api.mjs`, async (original) => ({
    ...(await original()),
    variable: (/** @type {string} */ name) => (name === "WANTED" ? wanted : "db"),
    log: (/** @type {string} */ line) => {
      last = line;
    },
    kubernetes: async (/** @type {Parameters<typeof kubernetes>} */ ...args) => kubernetes(...args),
    admin: async (/** @type {Parameters<typeof admin>} */ ...args) => admin(...args),
    adminList: async (/** @type {string} */ path) => admin("GET", path),
  }));
  const signals = vi.spyOn(process, "on").mockReturnValue(process);
  await import(`${scripts}/prepare.mjs`);
  signals.mockRestore();
  process.exitCode = undefined;
  return last;
}

const withReplicas = () => world.nodes.filter(({ replicas }) => replicas > 0).map(({ name }) => name);

it("a scale-down also empties a node that joins meanwhile", async () => {
  world.nodes.pop();
  world.before = (path) => {
    if (path === "nodes/db-3/decommission") world.nodes.push(nodeAt(4));
  };
  expect(await hook(3)).toContain("prepared");
  expect(withReplicas()).toEqual(["db-0", "db-1", "db-2"]);
  expect(world.marks["kvorum/empty-from"]).toBe("3");
});

it("an abandoned scale-down takes its nodes back at the second attempt, if the first fails", async () => {
  await hook(3);
  world.before = (path) => {
    if (path.endsWith("recommission")) throw new Error("no leader");
  };
  expect(await hook(5)).toBe("rejected: no leader");
  world.before = () => {};
  expect(await hook(5)).toContain("prepared");
  expect(withReplicas()).toHaveLength(5);
  expect(world.marks).not.toHaveProperty(["kvorum/leaving-from"]);
});

it("a later hook marks its count before it takes a node back, and that mark stops the earlier hook", async () => {
  await hook(3);
  const atRecommission = {};
  world.before = (path) => {
    if (path.endsWith("recommission")) Object.assign(atRecommission, world.marks);
  };
  await hook(4);
  world = newWorld();
  world.before = (path) => {
    if (path === "nodes/db-4/decommission") world.marks = atRecommission;
  };
  expect(await hook(3)).toContain("a later upgrade");
  expect(withReplicas()).toContain("db-3");
});

it("a scale-down is rejected while the cluster does not respond, also if the claims have no labels", async () => {
  world.before = () => {
    throw new Error("no leader");
  };
  expect(await hook(3)).toContain("only while the cluster responds");
  expect(world.marks).not.toHaveProperty(["kvorum/empty-from"]);
});

it("a scale-down to fewer nodes than replicas is rejected", async () => {
  expect(await hook(2)).toContain("but 2 nodes would stay");
  expect(withReplicas()).toHaveLength(5);
});

/**
 * Changes the values of a running release. Kubernetes' controllers are real, and the kubelet a stand-in.
 * @module
 */
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import { afterEach, expect, it } from "vitest";
import { supportedClusterVersion } from "#proto";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { buildRelease } from "../upgrade/release-build.ts";
import { charts, upgraded } from "./control-plane.ts";
import { Kubelet, type KubeletOptions, type LivePod } from "./kubelet.ts";
import { dataOf, parseManifests } from "./pods.ts";
import { tool } from "./tools.ts";

const scope = testScope();
const slowly = { everyMs: 2_000, limitMs: 300_000 };
const timeoutMs = 1_200_000;
let kubelet: Kubelet;
afterEach(() => kubelet.stop());

async function start(options: KubeletOptions): Promise<void> {
  kubelet = await Kubelet.start(scope, options);
  // The pause between two restarts only makes the check longer.
  const files = ["nodes", "nats"].map((name) => join(kubelet.plane.shared, `current/templates/${name}.yaml`));
  await tool(["sed", "-i", "s/minReadySeconds: 15/minReadySeconds: 2/", ...files]);
}

const install = (chart: string, values: string): Promise<string> =>
  kubelet.plane.helm("install", "db", chart, "--set", `image.repository=kvorum,shards=4,${values}`);
const upgrade = (values: string): Promise<string> =>
  kubelet.plane.helm("upgrade", "db", charts.current, "--reuse-values", "--set", values);
const logOf = (name: string): string => kubelet.container(`db-kvorum-${name}`).process.logTail;
const namesOf = async (kind: string): Promise<string[]> =>
  (await kubelet.plane.list<LivePod>(kind)).map(({ metadata }) => metadata.name);

/** Runs a shell command in the first node's pod. */
async function sh(script: string): Promise<string> {
  const { code, out, err } = await kubelet.container("db-kvorum-0").exec(["sh", "-c", script]);
  if (code !== 0) throw new Error(`${script}: ${out}${err}`);
  return out;
}

const curl = 'curl -sSfk -H "Authorization: Bearer $KVORUM_TOKEN" $KVORUM_URL';
const admin = async (path: string) => JSON.parse(await sh(`${curl}/v1/admin/${path}`));

/** Waits until these nodes are all that the cluster has, and the controller has nothing left to do. */
async function untilSettled(count: number): Promise<void> {
  const isSettled = async (): Promise<boolean> => {
    const { nodes, shards } = await admin("cluster");
    expect([nodes, shards.healthy]).toMatchObject([{ up: count, suspect: 0, down: 0 }, shards.total]);
    type Deployment = { metadata: { generation: number }; status: object };
    for (const { metadata, status } of await kubelet.plane.list<Deployment>("deployments"))
      expect(status, logOf("controller")).toMatchObject({
        observedGeneration: metadata.generation,
        replicas: 1,
        updatedReplicas: 1,
        readyReplicas: 1,
      });
    return shards.total >= 4;
  };
  await until(`the cluster has settled with ${count} nodes`, isSettled, slowly);
}

it(
  "a cluster of the previous release is upgraded one pod at a time, and renews its secrets without a restart",
  async () => {
    await start({ zones: "abc", builds: { released: buildRelease(upgraded.previous) } });
    await install(charts.previous, "image.tag=released,tls.enabled=true,nats.replicaCount=2");
    await untilSettled(3);
    await sh("kvorum put a kept");

    // The StatefulSet's own rolling update would not wait for this.
    await sh("kvorum nodes drain db-kvorum-1 --for 10m");
    await upgrade("image.tag=current");
    await until(
      "the controller waits",
      () => logOf("controller").includes("db-kvorum-1 is draining"),
      slowly,
    );
    expect(kubelet.stops).toEqual([]);
    await sh("kvorum nodes undrain db-kvorum-1");
    await untilSettled(3);
    const order = ["2", "1", "0", "nats-1", "nats-0"].map((name) => ({
      name: `db-kvorum-${name}`,
      unready: [],
    }));
    expect(kubelet.stops).toEqual(order);
    expect(await sh("kvorum get a")).toContain("kept");

    await kubelet.plane.helm("rollback", "db", "2");

    // This renewal replaces the authority too.
    const before = dataOf(await kubelet.plane.files(), "Secret", "db-kvorum-auth");
    for (const name of ["tls", "ca"]) await kubelet.plane.call("DELETE", `secrets/db-kvorum-${name}`);
    await upgrade("image.tag=current");
    const files = await kubelet.plane.files();
    const tokens = dataOf(files, "Secret", "db-kvorum-auth");
    expect(tokens["tokens"]).toContain(before["tokens"]);
    const statusOf = (path: string): Promise<string> =>
      sh(
        `curl -s -o /dev/null -w '%{http_code}' --cacert $KVORUM_TLS_CA -H 'Authorization: Bearer ${tokens["metrics-token"]}' $KVORUM_URL${path}`,
      );
    const { serialNumber } = new X509Certificate(dataOf(files, "Secret", "db-kvorum-tls")["tls.crt"]!);
    await until("the node has the metrics token", async () => (await statusOf("/metrics")) === "200", slowly);
    expect(await statusOf("/v1/kv/a")).toBe("403");
    const natsSerial = `const socket = net.connect(4222, "db-kvorum-nats-0").once("data", () => {
    const secure = tls.connect({ socket, rejectUnauthorized: false }, () => {
      console.log(secure.getPeerX509Certificate().serialNumber);
      process.exit();
    });
  })`;
    await until(
      "NATS has the certificate",
      async () => (await sh(`node -e '${natsSerial}'`)).trim() === serialNumber,
      slowly,
    );
    await until("the Job has backdated it", () => logOf("backdate").includes("is valid from"), slowly);
    // The hook must recognise this revision's authority in the backdated one.
    await kubelet.plane.helm("rollback", "db", "4");
    await kubelet.plane.call("PATCH", "secrets/db-kvorum-auth", { stringData: { "nats-token": "1renewed" } });
    const hasToken = async (name: string): Promise<boolean> =>
      (await kubelet.container(name).exec(["grep", "-q", "1renewed", "/tmp/nats-server.conf"])).code === 0;
    await until(
      "NATS has the token",
      async () => (await hasToken("db-kvorum-nats-0")) && (await hasToken("db-kvorum-nats-1")),
      slowly,
    );
    await until("a write succeeds", () => sh("kvorum put b kept"), slowly);
    await untilSettled(3);
    expect(kubelet.stops).toEqual(order);
  },
  timeoutMs,
);

it(
  "R141: an older cluster is upgraded by restarting all nodes at once, also after one was restarted alone",
  async () => {
    await start({ zones: "abc", builds: { old: buildRelease(upgraded.old) } });
    // The stand-in for the kubelet ignores a grace period.
    await install(charts.old, "image.tag=old,nats.replicaCount=1,safeToStopWaitSeconds=1");
    await untilSettled(3);
    await sh("kvorum put a kept");

    await expect(upgrade("image.tag=current")).rejects.toThrow("too old for an upgrade pod by pod");
    await upgrade("image.tag=current,acceptDowntime=true");
    const advised = () => /delete pod -l (\S+)/.exec(logOf("controller"))?.[1];
    const selector = await until("the controller names the procedure", advised, slowly);
    expect(kubelet.stops).toEqual([]);

    await kubelet.plane.call("DELETE", "pods/db-kvorum-2");
    const isAwaiting = () => /stop all nodes.*waiting for db-kvorum-[01], db-kvorum-[01]/.test(logOf("2"));
    await until("the new node names the others", isAwaiting, slowly);
    await sh("kvorum put b kept");
    expect(kubelet.stops).toHaveLength(1);

    await kubelet.plane.call("DELETE", `pods?labelSelector=${encodeURIComponent(selector)}`);
    await untilSettled(3);
    expect(await admin("cluster")).toMatchObject({ version: supportedClusterVersion });
    expect(await sh("kvorum get a; kvorum get b")).toMatch(/kept\s*kept/);
    await upgrade("acceptDowntime=false");
  },
  timeoutMs,
);

it(
  "a cluster on IPv6 grows from one node, spreads over zones, and shrinks by decommissioning",
  async () => {
    await start({ zones: "aabcb", family: 6 });
    const { plane } = kubelet;
    await install(
      charts.current,
      "replicaCount=1,nats.replicaCount=1,tls.enabled=false,ipv6=true,runAsUser=4711,runAsGroup=4712",
    );
    await untilSettled(1);
    await sh("kvorum put a kept");

    // A node with the only replicas never passes can-stop.
    await upgrade("podAnnotations.changed=once");
    await until("the pod has restarted", () => kubelet.stops.splice(0).length === 1, slowly);
    await untilSettled(1);

    await upgrade("replicaCount=5");
    await until("the replicas are raised", async () => (await admin("config")).replicas === 3, slowly);
    await untilSettled(5);
    const isSpread = async (): Promise<boolean> => {
      const zoneOf = (name: string): string => "aabcb"[Number(name.at(-1))]!;
      const shards: { replicas: { node: string }[] }[] = (await admin("shards")).items;
      const groups: string[][] = [
        (await admin("cluster")).placement.members,
        ...shards.map(({ replicas }) => replicas.map(({ node }) => node)),
      ];
      return groups.every((nodes) => nodes.map(zoneOf).sort().join("") === "abc");
    };
    await until("no zone holds a quorum", isSpread, slowly);
    expect(await admin("nodes/db-kvorum-3")).toMatchObject({ labels: { host: "machine-3", zone: "c" } });

    await expect(plane.helm("rollback", "db", "1")).rejects.toThrow("Job Failed");
    expect(logOf("prepare")).toContain("has 3 replicas, but 1 nodes would stay");
    // Helm leaves a rejected rollback pending, until another one succeeds.
    await plane.helm("rollback", "db", "3");
    await expect(upgrade("replicaCount=3")).rejects.toThrow("Job Failed");
    expect(logOf("prepare")).toContain("one zone would hold a quorum");
    expect(kubelet.stops).toEqual([]);

    await upgrade("replicaCount=4");
    expect(logOf("prepare")).toContain("decommissioning db-kvorum-4");
    await untilSettled(4);
    await until(
      "the claim is deleted",
      async () => (await namesOf("persistentvolumeclaims")).length === 4,
      slowly,
    );
    const labels = {
      "app.kubernetes.io/name": "kvorum",
      "app.kubernetes.io/instance": "db",
      "app.kubernetes.io/component": "node",
    };
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await plane.call("POST", "persistentvolumeclaims", {
      metadata: { name: "data-db-kvorum-4", labels },
      spec,
    });
    await plane.call("PATCH", "persistentvolumeclaims/data-db-kvorum-4/status", {
      status: { phase: "Bound" },
    });
    await expect(upgrade("replicaCount=5")).rejects.toThrow("Job Failed");
    expect(logOf("prepare")).toContain("data-db-kvorum-4 belongs to no node");
    await plane.call("DELETE", "persistentvolumeclaims/data-db-kvorum-4");
    await plane.helm("rollback", "db", "3");
    await untilSettled(5);
    expect(await admin("nodes/db-kvorum-4")).toMatchObject({ id: 6, membership: "active" });

    // A GitOps tool renders without a lookup, and runs the hook first.
    const hookSays = async (values: string): Promise<string> => {
      const text = await plane.helm(
        "template",
        "db",
        charts.current,
        "-s",
        "templates/prepare.yaml",
        "--set",
        `image.repository=kvorum,tls.enabled=false,${values}`,
      );
      const manifests = parseManifests(text);
      for (const manifest of manifests) await plane.apply(manifest);
      const job = manifests.find(({ kind }) => kind === "Job")!.metadata.name;
      await until("the hook has ended", () => !kubelet.container(job).process.running, slowly);
      return kubelet.container(job).process.logTail;
    };
    expect(await hookSays("replicaCount=5")).toContain("set auth.existingSecret");
    const own = "auth.existingSecret=db-kvorum-auth";
    expect(await hookSays(`${own},replicaCount=1`)).toContain("1 nodes would stay");
    expect(await hookSays(`${own},replicaCount=4`)).toContain("prepared for replicaCount=4");
    expect(await admin("nodes/db-kvorum-4")).toMatchObject({ membership: "decommissioned", replicas: 0 });
    // The scale-down is abandoned.
    await upgrade("replicaCount=5");
    expect(await admin("nodes/db-kvorum-4")).toMatchObject({ membership: "active" });
    expect(kubelet.stops).toEqual([{ name: "db-kvorum-4", unready: [] }]);
    expect(await sh("kvorum get a")).toContain("kept");
  },
  timeoutMs,
);

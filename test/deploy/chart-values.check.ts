/** Applies installs and upgrades of the chart to a Kubernetes API server. No pod runs. @module */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { afterEach, beforeAll, expect, it } from "vitest";
import { previousClusterVersion } from "#proto";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { ControlPlane, charts } from "./control-plane.ts";
import { Network } from "./machine.ts";
import { dataOf, find, grantsOf, type Manifest, parseManifests } from "./pods.ts";

const scope = fileScope();
let plane: ControlPlane;

beforeAll(async () => {
  plane = await ControlPlane.start(scope, await Network.create(scope, [["control"]]));
});

afterEach(async () => {
  await plane.helm("uninstall", "db", "--ignore-not-found");
  await plane.call("DELETE", "secrets");
});

const install = (values: string, chart = charts.current, ...flags: string[]): Promise<string> =>
  plane.helm("install", "db", chart, "--set", `image.repository=kvorum,${values}`, ...flags);
const upgrade = (values: string, ...flags: string[]): Promise<string> =>
  plane.helm("upgrade", "db", charts.current, "--reuse-values", "--set", values, ...flags);
const secret = async (name: string): Promise<Record<string, string>> =>
  dataOf(await plane.files(), "Secret", `db-kvorum-${name}`);
const templates = async (): Promise<unknown> =>
  [...(await plane.list<Manifest>("statefulsets")), ...(await plane.list<Manifest>("deployments"))].map(
    ({ spec }) => spec.template,
  );

const setVersion = (version: string) =>
  plane.call("PATCH", "statefulsets/db-kvorum", {
    metadata: { annotations: { "kvorum/cluster-version": version } },
  });

it.each(["true", "false"])(
  "an upgrade of the previous chart keeps its secrets, also after a timeout (server-side apply: %s)",
  async (isServerSide) => {
    await install("tls.enabled=true", charts.previous, `--server-side=${isServerSide}`);
    await setVersion(`${previousClusterVersion}`);
    const before = [await secret("auth"), await secret("tls")];
    await expect(upgrade("tls.enabled=false")).rejects.toThrow("tls.enabled");
    await expect(upgrade("image.tag=wrong", "--wait", "--timeout=1s")).rejects.toThrow("deadline exceeded");
    await upgrade("image.tag=next");
    expect([await secret("auth"), await secret("tls")]).toEqual(before);
    expect(await plane.list("statefulsets")).toMatchObject(
      Array(2).fill({ spec: { updateStrategy: { type: "OnDelete" } } }),
    );
  },
);

it("R141: a cluster older than the previous release is upgraded only with downtime", async () => {
  await install("shards=4", charts.old);
  await setVersion(`${previousClusterVersion - 1}`);
  const before = await templates();
  await expect(upgrade("image.tag=next")).rejects.toThrow(
    "set acceptDowntime=true, and then delete all pods",
  );
  expect(await templates()).toEqual(before);
  await upgrade("image.tag=next,acceptDowntime=true");
});

it("the first chart is upgraded after its StatefulSets are deleted, and keeps its secrets", async () => {
  await install("tls.enabled=true", charts.first);
  const before = [await secret("auth"), await secret("tls")];
  await plane.call("DELETE", "statefulsets");
  await upgrade("image.tag=next");
  expect(await secret("tls")).toEqual(before[1]);
  expect(grantsOf(await plane.files())).toBe("admin write read metrics:metrics backup:backup");
  await expect(upgrade("replicaCount=1")).rejects.toThrow("3 nodes cannot become 1");
  await expect(upgrade("hosts={10.0.0.9}")).rejects.toThrow("its authority's key was not kept");
  await upgrade("auth.namedTokens=true");
  expect(grantsOf(await plane.files())).toBe(
    "admin:admin write:write read:read metrics:metrics backup:backup",
  );
  await upgrade("auth.namedTokens=false");
  expect(await secret("auth")).toEqual(before[0]);
});

it("all options are accepted under the restricted Pod Security Standard, and scaling up changes no pod", async () => {
  const options = [
    "replicaCount=1,tls.enabled=true,ipv6=true,networkPolicy.enabled=true,networkPolicy.extraPorts={6379}",
    "priorityClassName=high,runAsUser=4711,zoneSpread=required,backup.destination=s3://backups,backup.existingSecret=s3",
    "standby.source=/backup/a,standby.existingClaim=a,standby.encryptionSecret=age,backup.s3.caConfigMap=ca",
    "extraVolumes[0].name=own,extraVolumes[0].configMap.name=own",
    "extraVolumeMounts[0].name=own,extraVolumeMounts[0].mountPath=/etc/own",
  ];
  await plane.call("PATCH", "serviceaccounts/default", { imagePullSecrets: [{ name: "registry" }] });
  expect(await install(options.join())).toContain("each key has one replica");
  expect(await plane.call("GET", "serviceaccounts/db-kvorum-node")).toMatchObject({
    imagePullSecrets: [{ name: "registry" }],
  });
  const before = [await templates(), await secret("auth"), await secret("tls")];
  expect(JSON.stringify(before[0])).toContain('"mountPath":"/etc/own"');
  expect(await upgrade("replicaCount=5")).toContain("raises the replicas of each key from 1 to 3");
  expect([await templates(), await secret("auth"), await secret("tls")]).toEqual(before);
  expect(await plane.helm("get", "values", "db", "--all")).not.toContain("_secrets");
});

it("a new release has TLS, and every kind of upgrade keeps what a release has", async () => {
  const hasTls = async (): Promise<boolean[]> =>
    (await plane.list<Manifest>("statefulsets")).map(({ spec }) =>
      JSON.stringify(spec).includes("db-kvorum-tls"),
    );
  const reset = () => plane.helm("upgrade", "db", charts.current, "--set", "image.repository=kvorum");
  expect(await install("shards=4")).toContain("Clients use https://");
  await reset();
  expect(await hasTls()).toEqual([true, true]);
  await plane.helm("uninstall", "db");
  await plane.call("DELETE", "secrets");

  await install("tls.enabled=false", charts.previous);
  await upgrade("image.tag=next");
  await reset();
  await upgrade("image.tag=last");
  expect(await hasTls()).toEqual([false, false]);
  await plane.call("DELETE", "statefulsets/db-kvorum");
  await reset();
  expect(await hasTls()).toEqual([false, false]);
  await plane.call("DELETE", "statefulsets");
  await expect(reset()).rejects.toThrow("cannot look up whether this release runs with TLS");
});

it("the backup of an upgraded release gets its token", async () => {
  await install("shards=4", charts.old);
  await setVersion(`${previousClusterVersion}`);
  const backup = "backup.destination=s3://backups,backup.existingSecret=s3,backup.role=read";
  expect(await upgrade(backup)).not.toContain("stored tokens");
  expect(grantsOf(await plane.files())).toContain("backup:backup");
  expect(JSON.stringify(await templates())).toContain('"key":"backup-token"');
});

it("a certificate lasts 825 days, and is renewed under the same authority", async () => {
  await install("tls.enabled=true");
  const first = await secret("tls");
  await upgrade("hosts={10.0.0.9,2001:db8::9}");
  const second = await secret("tls");
  const certificate = new X509Certificate(second["tls.crt"]!);
  expect([certificate.checkIP("10.0.0.9"), certificate.checkIP("2001:db8::9")]).toEqual([
    "10.0.0.9",
    "2001:db8::9",
  ]);
  expect(Date.parse(certificate.validTo) - Date.parse(certificate.validFrom)).toBeLessThan(
    825.1 * 86_400_000,
  );
  expect(certificate.verify(new X509Certificate(first["ca.crt"]!).publicKey)).toBe(true);
  await upgrade("shards=16");
  expect(await secret("tls")).toEqual(second);
  await plane.call("PATCH", "secrets/db-kvorum-tls", {
    metadata: { annotations: { "kvorum/renew-after": "2020-01-01" } },
  });
  await plane.helm("upgrade", "db", charts.current, "--reuse-values", "--force-conflicts");
  expect(await secret("tls")).toMatchObject({
    "ca.crt": first["ca.crt"],
    "tls.crt": expect.not.stringContaining(second["tls.crt"]!),
  });
});

it.each(["true", "false"])(
  "a Job backdates each new certificate by a day, and Helm still renews it (server-side apply: %s)",
  async (isServerSide) => {
    const backdated = async (change: () => Promise<unknown>): Promise<Record<string, string>> => {
      await change();
      const issued = new X509Certificate((await secret("tls"))["tls.crt"]!);
      await plane.runJob();
      const files = await secret("tls");
      const [authority, own] = [
        new X509Certificate(files["ca.crt"]!),
        new X509Certificate(files["tls.crt"]!),
      ];
      const hoursOf = (from: string, to: string): number =>
        Math.round((Date.parse(to) - Date.parse(from)) / 3.6e6);
      for (const { validFrom } of [authority, own]) expect(hoursOf(validFrom, issued.validFrom)).toBe(24);
      expect(hoursOf(own.validFrom, own.validTo)).toBe(825 * 24);
      expect(
        own.verify(authority.publicKey) && own.checkPrivateKey(createPrivateKey(files["tls.key"]!)),
      ).toBe(true);
      return files;
    };
    const first = await backdated(() =>
      install("tls.enabled=true", charts.current, `--server-side=${isServerSide}`),
    );
    const second = await backdated(() => upgrade("hosts={10.0.0.9}"));
    expect(new X509Certificate(second["tls.crt"]!).checkIP("10.0.0.9")).toBe("10.0.0.9");
    expect(second["ca.crt"]).toBe(first["ca.crt"]);
    await upgrade("shards=16");
    expect(await secret("tls")).toEqual(second);
    await expect(plane.call("GET", "roles/db-kvorum-backdate")).rejects.toThrow("NotFound");
  },
);

it("a Secret from another authority is rejected, until it has the present one or downtime is accepted", async () => {
  await install("tls.enabled=true");
  const own = (await secret("tls"))["ca.crt"]!;
  const other = plane.certificate;
  await plane.call("POST", "secrets", { metadata: { name: "other" }, stringData: { "ca.crt": other } });
  await expect(upgrade("tls.existingSecret=other")).rejects.toThrow("with another authority");
  expect(await upgrade("tls.existingSecret=other,acceptDowntime=true")).toContain("Set it to false");
  const back = "tls.existingSecret=,acceptDowntime=false";
  await expect(upgrade(back)).rejects.toThrow("with another authority");
  await plane.call("PATCH", "secrets/other", {
    stringData: { "ca.crt": other + own.replaceAll("\n", "\r\n") },
  });
  expect(await upgrade(back)).not.toContain("acceptDowntime");
});

it("an unsafe change is rejected with the reason, and the volumes grow by the guide's steps", async () => {
  await install("replicaCount=5");
  await plane.call("POST", "secrets", { metadata: { name: "other" }, stringData: { "nats-token": "other" } });
  const before = await plane.list("statefulsets");
  for (const [values, reason] of Object.entries({
    "replicaCount=1": "5 nodes cannot become 1",
    "persistence.storageClass=fast": "cannot change it",
    "persistence.size=10Gi": "cannot shrink",
    "persistence.size=0.5Ti": "--cascade=orphan",
    "tls.enabled=false": "set acceptDowntime=true",
    "auth.existingSecret=other": "another nats-token",
    "extraEnv[0].name=KVORUM_DATA,extraEnv[0].value=/var/lib/kvorum/new": "KVORUM_DATA cannot change",
    "extraEnv[0].name=KVORUM_CLUSTER,extraEnv[0].value=new": "KVORUM_CLUSTER cannot change",
  }))
    await expect(upgrade(values), values).rejects.toThrow(reason);
  expect(await plane.list("statefulsets")).toEqual(before);

  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "100Gi" } } };
  await plane.call("POST", "persistentvolumeclaims", { metadata: { name: "data-db-kvorum-4" }, spec });
  await plane.call("PATCH", "persistentvolumeclaims/data-db-kvorum-4/status", { status: { phase: "Bound" } });
  const pods = await templates();
  await plane.call("DELETE", "statefulsets/db-kvorum");
  await expect(upgrade("persistence.size=100Gi,replicaCount=3")).rejects.toThrow(
    "the volumes of 5 nodes exist",
  );
  await upgrade("persistence.size=100Gi");
  expect(((await templates()) as unknown[]).slice(0, 2)).toEqual((pods as unknown[]).slice(0, 2));
  await plane.call("DELETE", "persistentvolumeclaims/data-db-kvorum-4");
  await upgrade("auth.existingSecret=db-kvorum-auth");
  expect(await secret("auth")).toHaveProperty("tokens");
});

it("the output of helm template makes the API server reject an unprepared scale-down and new secrets", async () => {
  const render = async (count: number): Promise<Manifest[]> =>
    parseManifests(
      await plane.helm(
        "template",
        "db",
        charts.current,
        "--set",
        `image.repository=kvorum,tls.enabled=true,replicaCount=${count}`,
      ),
    );
  for (const manifest of await render(5)) await plane.apply(manifest);
  const smaller = await render(3);
  const scale = (replicas: number, query = "") =>
    plane.call("PATCH", `statefulsets/db-kvorum/scale${query}`, { spec: { replicas } });
  await until(
    "the policy is in force",
    () =>
      scale(1, "?dryRun=All").then(
        () => false,
        (error) => String(error).includes("not decommissioned"),
      ),
    { everyMs: 500 },
  );
  const nodes = find(smaller, "StatefulSet", "db-kvorum");
  await expect(plane.apply(nodes)).rejects.toThrow("not decommissioned");
  await expect(plane.apply(find(smaller, "Secret", "db-kvorum-auth"))).rejects.toThrow(
    "set auth.existingSecret",
  );
  await plane.call("PATCH", "secrets/db-kvorum-auth", { stringData: { tokens: "edited admin" } });
  await plane.call("PATCH", "statefulsets/db-kvorum", {
    metadata: { annotations: { "kvorum/empty-from": "3" } },
  });
  expect(await plane.apply(nodes)).toMatchObject({ spec: { replicas: 3 } });
  await scale(0);
  expect(await scale(3)).toMatchObject({ spec: { replicas: 3 } });
});

/** Validates the chart and the monitoring files with Helm and promtool, without a cluster. @module */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { testScope } from "../support/launcher/test-scope.ts";
import { alerts, panelQueries } from "./monitoring.ts";
import { dataOf, find, grantsOf, type Manifest, parseManifests } from "./pods.ts";
import { requireTools, tool } from "./tools.ts";

const scope = testScope();
const chart = "deploy/helm/kvorum";
const image = ["--set", "image.repository=kvorum,tls.enabled=false"];

const toS3 = "backup.destination=s3://backups/db,backup.existingSecret=s3";
const toClaim = "backup.destination=/backup/archive,backup.existingClaim=archive";

async function render(values: string, ...flags: readonly string[]): Promise<Manifest[]> {
  requireTools("helm");
  return parseManifests(
    await tool(["helm", "template", "db", chart, "-n", "ns", ...image, "--set", values, ...flags]),
  );
}

function variablesOf({ spec }: Manifest): Record<string, unknown> {
  const { env } = spec.template.spec.containers[0];
  return Object.fromEntries(env.map(({ name, value, valueFrom }) => [name, value ?? valueFrom]));
}

async function checkRules(rules: unknown): Promise<string> {
  requireTools("promtool");
  const file = join(scope.folder(), "rules.json");
  writeFileSync(file, JSON.stringify(rules));
  return await tool(["promtool", "check", "rules", file]);
}

it("the alerts pass their promtool cases", async () => {
  requireTools("promtool");
  expect(await tool(["promtool", "test", "rules", "deploy/monitoring/alerts.test.yml"])).toContain("SUCCESS");
});

it("each query of the Grafana dashboard is valid PromQL", async () => {
  const rules = panelQueries().map((query, at) => ({
    record: `q${at}`,
    expr: query.replaceAll("$__rate_interval", "1m"),
  }));
  expect(await checkRules({ groups: [{ name: "panels", rules }] })).toContain(`${rules.length} rules found`);
});

it("the chart passes helm lint, rejects bad values, and limits the alerts to its own pods", async () => {
  requireTools("helm");
  const all = [...image, "--set", "tls.enabled=true,serviceMonitor.enabled=true,prometheusRule.enabled=true"];
  await tool(["helm", "lint", "--strict", chart, ...all]);
  const template = ["helm", "template", "db", chart, "-n", "ns"];
  await expect(tool([...template, "--set", "tls.enabled=true"])).rejects.toThrow("set image.repository");
  for (const bad of ["replicaCount=0", "drainFor=1m;id", "replicas=3"])
    await expect(tool([...template, ...image, "--set", bad]), bad).rejects.toThrow("schema");
  const { spec } = find(parseManifests(await tool([...template, ...all])), "PrometheusRule", "db-kvorum");
  expect(await checkRules(spec)).toContain(`${alerts().length} rules found`);
  expect(JSON.stringify(spec)).toContain('job=\\"db-kvorum-nodes\\", namespace=\\"ns\\"');
  expect(JSON.stringify(spec)).not.toContain(".*kvorum.*");
});

it.each<(string | undefined)[]>([
  ["shards=16", undefined],
  ["history=365d", "365d"],
  ["history=1d08h", "1d08h"],
  ...["off", "false", "0", "null"].map((value) => [`history=${value}`, "off"]),
])("with %s, the nodes found a cluster with the history %s", async (values = "", history) => {
  const settings = dataOf(await render(values), "ConfigMap", "db-kvorum-settings");
  expect(settings["KVORUM_HISTORY"]).toBe(history);
});

it.each([
  ["history=24h", {}],
  ["shards=8", { KVORUM_SHARDS: "8" }],
  ["partition=hash", { KVORUM_PARTITION: "hash" }],
])("with %s, the nodes have the layout %o", async (values, layout) => {
  const settings = dataOf(await render(values), "ConfigMap", "db-kvorum-settings");
  const { KVORUM_SHARDS, KVORUM_PARTITION } = settings;
  expect({ KVORUM_SHARDS, KVORUM_PARTITION }).toEqual(layout);
});

it("an upgrade that generates tokens gives the roles of clients no names", async () => {
  expect(grantsOf(await render("shards=16"))).toBe(
    "admin:admin write:write read:read metrics:metrics backup:backup",
  );
  expect(grantsOf(await render("shards=16", "--is-upgrade"))).toBe(
    "admin write read metrics:metrics backup:backup",
  );
  expect(grantsOf(await render("auth.namedTokens=false"))).toBe("admin write read backup:backup");
});

it("Prometheus gets the token with the role metrics wherever there is one", async () => {
  const keyOf = async (values: string, ...flags: string[]): Promise<string | undefined> => {
    const monitor = find(
      await render(`serviceMonitor.enabled=true,${values}`, ...flags),
      "ServiceMonitor",
      "db-kvorum",
    );
    return /\w+-token/.exec(JSON.stringify(monitor))?.[0];
  };
  expect(await keyOf("shards=16")).toBe("metrics-token");
  expect(await keyOf("shards=16", "--is-upgrade")).toBe("metrics-token");
  expect(await keyOf("auth.existingSecret=a")).toBe("read-token");
  expect(await keyOf("auth.existingSecret=a,auth.metricsToken=true")).toBe("metrics-token");
});

it("the backup gets the token with the role backup wherever there is one", async () => {
  const tokenOf = async (values: string, ...flags: string[]): Promise<unknown[]> => {
    const pod = variablesOf(
      find(await render(`${toS3},${values}`, ...flags), "Deployment", "db-kvorum-backup"),
    );
    return [/\w+-token/.exec(JSON.stringify(pod["KVORUM_TOKEN"]))?.[0], pod["KVORUM_WITHOUT_TOKENS"]];
  };
  expect(await tokenOf("backup.role=read")).toEqual(["backup-token", undefined]);
  expect(await tokenOf("shards=16", "--is-upgrade")).toEqual(["backup-token", undefined]);
  expect(await tokenOf("auth.backupToken=false")).toEqual(["read-token", "true"]);
  expect(await tokenOf("auth.existingSecret=a")).toEqual(["read-token", undefined]);
  expect(await tokenOf("auth.existingSecret=a,auth.backupToken=true")).toEqual(["backup-token", undefined]);
});

it("every pod gets the priority class and the user, which the platform may also choose", async () => {
  const podsWith = async (values: string) =>
    (await render(`${toS3},${values}`)).flatMap(({ spec }) => spec?.template?.spec ?? []);
  const securityContext = { runAsUser: 1000620000, runAsGroup: 0, fsGroup: 0 };
  expect(await podsWith("priorityClassName=high,runAsUser=1000620000,runAsGroup=0")).toMatchObject(
    Array(5).fill({ priorityClassName: "high", securityContext }),
  );
  for (const pod of await podsWith("runAsUser=auto,runAsGroup=auto"))
    expect(Object.keys(pod.securityContext)).toEqual([
      "runAsNonRoot",
      "fsGroupChangePolicy",
      "seccompProfile",
    ]);
});

it("the network policies admit only the release's pods to NATS, and the named clients to the nodes", async () => {
  const manifests = await render(
    "networkPolicy.enabled=true,networkPolicy.clients[0].ipBlock.cidr=10.1.0.0/16",
  );
  const own = (component: string) => ({
    podSelector: { matchLabels: { "app.kubernetes.io/component": component } },
  });
  expect(find(manifests, "NetworkPolicy", "db-kvorum-nats").spec).toMatchObject({
    ingress: [
      { ports: [{ port: 4222 }], from: [own("node")] },
      { ports: [{ port: 6222 }], from: [own("nats")] },
    ],
  });
  expect(find(manifests, "NetworkPolicy", "db-kvorum-node").spec).toMatchObject({
    ingress: [
      { from: ["node", "backup", "controller", "prepare"].map(own) },
      { ports: [{ port: 7401 }], from: [{ ipBlock: { cidr: "10.1.0.0/16" } }] },
    ],
  });
});

it("the chart's shell scripts pass shellcheck", async () => {
  requireTools("shellcheck");
  const scripts = ["node", "stop", "nats", "nats-health"].map((name) => `${chart}/files/scripts/${name}.sh`);
  expect(await tool(["shellcheck", ...scripts])).toBe("");
});

it("the backup has a backup token, its credentials and no private key, and is scraped and alerted on", async () => {
  const manifests = await render(
    `${toS3},tls.enabled=true,serviceMonitor.enabled=true,prometheusRule.enabled=true`,
  );
  const backup = find(manifests, "Deployment", "db-kvorum-backup");
  expect(backup.spec).toMatchObject({ replicas: 1, strategy: { type: "Recreate" } });
  const { containers, volumes } = backup.spec.template.spec;
  expect(containers[0]).toMatchObject({
    args: ["backup", "s3://backups/db", "--follow"],
    envFrom: [{ secretRef: { name: "s3" } }],
  });
  expect(variablesOf(backup)).toMatchObject({
    KVORUM_URL: "https://db-kvorum.ns.svc.cluster.local:7401",
    KVORUM_TOKEN: { secretKeyRef: { key: "backup-token" } },
    KVORUM_KEEP: "14d",
  });
  expect(volumes.flatMap(({ secret }) => secret ?? [])).toMatchObject([{ items: [{ key: "ca.crt" }] }]);
  const { spec: monitor } = find(manifests, "ServiceMonitor", "db-kvorum-backup");
  expect(monitor).toMatchObject({ selector: { matchLabels: { "app.kubernetes.io/component": "backup" } } });
  const { spec: rules } = find(manifests, "PrometheusRule", "db-kvorum");
  expect(await checkRules(rules)).toContain(`${alerts().length} rules found`);
  expect(JSON.stringify(rules)).toContain('kvorum_backup_lag_seconds{job=~\\"db-kvorum-(nodes|backup)\\"');
  const unpruned = find(await render(`${toClaim},backup.keep=forever`), "Deployment", "db-kvorum-backup");
  expect(variablesOf(unpruned)).not.toHaveProperty("KVORUM_KEEP");
  const without = await render("backup=null,prometheusRule.enabled=true");
  expect(without.filter(({ metadata }) => metadata.name.endsWith("backup"))).toEqual([]);
});

it("a follower reaches S3 by a service account, with the store's options and a mounted key", async () => {
  const store = (own: string): string =>
    [
      "serviceAccountName=archiver",
      "encryptionSecret=age",
      "s3.region=eu-west-1",
      "s3.addressing=virtual",
      "s3.caConfigMap=ca",
    ]
      .map((value) => `${own}.${value}`)
      .join();
  const backup =
    "backup.destination=s3://backups/b,backup.role=admin,backup.s3.sse=aws:kms,backup.s3.sseKmsKeyId=alias/k";
  const standby = "standby.source=s3://backups/a,standby.withConfiguration=true,standby.reload=0a1b2c3d";
  const manifests = await render(
    [backup, store("backup"), standby, store("standby"), "networkPolicy.enabled=true"].join(),
  );
  expect(variablesOf(find(manifests, "Deployment", "db-kvorum-backup"))).toMatchObject({
    KVORUM_S3_SSE: "aws:kms",
    KVORUM_S3_SSE_KMS_KEY_ID: "alias/k",
  });
  for (const [name, command] of Object.entries({
    backup: "backup s3://backups/b --follow",
    standby: "restore s3://backups/a --follow --with-configuration --reload 0a1b2c3d",
  })) {
    const deployment = find(manifests, "Deployment", `db-kvorum-${name}`);
    const pod = deployment.spec.template.spec;
    expect(pod).toMatchObject({ serviceAccountName: "archiver", automountServiceAccountToken: false });
    expect(pod.containers[0].args).toEqual(command.split(" "));
    expect(pod.containers[0].envFrom).toBeUndefined();
    expect(pod.volumes).toMatchObject([{}, { secret: { secretName: "age" } }, { configMap: { name: "ca" } }]);
    expect(variablesOf(deployment)).toMatchObject({
      KVORUM_TOKEN: { secretKeyRef: { key: "admin-token" } },
      KVORUM_ENCRYPTION_KEY_FILE: "/etc/kvorum/encryption/backup.key",
      KVORUM_S3_ADDRESSING: "virtual",
      AWS_REGION: "eu-west-1",
      AWS_CA_BUNDLE: "/etc/kvorum/store/ca.crt",
    });
  }
  expect(JSON.stringify(find(manifests, "NetworkPolicy", "db-kvorum-node"))).toContain('"standby"');
});

it("durations of several units reach the pods", async () => {
  const manifests = await render(`${toS3},backup.keep=2w,drainFor=1m30s`);
  expect(variablesOf(find(manifests, "Deployment", "db-kvorum-backup"))["KVORUM_KEEP"]).toBe("2w");
  const [node] = find(manifests, "StatefulSet", "db-kvorum").spec.template.spec.containers;
  expect(node.lifecycle?.preStop.exec.command.at(-1)).toBe("1m30s");
});

it.each([
  ["tls.enabled=auto", "set it to true for a new release"],
  ["tls.enabled=null", "set it to true for a new release"],
  ["drainFor=30s1m", "expected a duration"],
  ["drainFor=0s", "expected a duration"],
  ["backup.encryptionSecret=age", "need backup.destination"],
  [`${toClaim},backup.s3.sse=AES256`, "only to S3"],
  [`${toS3},backup.s3.endpoint=https://key:secret@s3`, "schema"],
  ["standby.source=s3://backups", "or standby.serviceAccountName"],
  ["standby.source=/backup/a,standby.existingClaim=a,startClosed=true", "cannot become a standby"],
  [`${toS3},standby.source=s3://backups/db/,standby.existingSecret=s3`, "belongs to one cluster"],
  ...["366d", "1h30", "24", "1.5h", "true"].map((value) => [`history=${value}`, "from 1s to 365d"]),
  ["backup.existingSecret=s3", "need backup.destination"],
  ["backup.destination=s3://backups", "needs backup.existingSecret"],
  ["backup.destination=s3://key:secret@backups", "no login"],
  ["backup.destination=/backup/archive", "needs backup.existingClaim"],
  ["backup.destination=/tmp/archive,backup.existingClaim=a", "mounted at /backup"],
  ["backup.destination=/backup/../tmp,backup.existingClaim=a", "mounted at /backup"],
  [`${toS3},backup.existingClaim=a`, "only to a directory"],
  [`${toClaim},backup.existingSecret=a`, "only to S3"],
  [`${toS3},backup.keep=`, "or forever"],
  ["extraEnv[0].name=KVORUM_DATA,extraEnv[0].value=/var/lib/kvorum/../x", "would lose the data"],
  ["extraVolumes[0].name=data", "uses the name data"],
  ["extraVolumeMounts[0].name=x,extraVolumeMounts[0].mountPath=/var/lib/kvorum/data", "would hide"],
  ["persistence.size=big", "such as 50Gi"],
  ["runAsUser=0", "schema"],
  ["backup.dest=s3://backups", "schema"],
])("the chart rejects %s", async (values = "", reason) => {
  await expect(render(values)).rejects.toThrow(reason);
});

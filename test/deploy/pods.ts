/**
 * Turns the chart's manifests into containers, as the controllers, the kubelet and DNS would.
 * @module
 */
import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import type { Scope } from "../support/launcher/scope.ts";
import type { ContainerSpec } from "./container.ts";

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string; readonly scheme?: string };
}

interface PodContainer {
  readonly command?: string[];
  readonly args: string[];
  readonly env: {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: {
      readonly fieldRef?: { readonly fieldPath: string };
      readonly secretKeyRef?: { readonly name: string; readonly key: string };
    };
  }[];
  readonly envFrom?: { readonly secretRef: { readonly name: string } }[];
  readonly ports: { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: { readonly name: string; readonly mountPath: string }[];
  readonly securityContext: { readonly readOnlyRootFilesystem: boolean };
  readonly startupProbe?: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle?: { readonly preStop: { readonly exec: { readonly command: string[] } } };
}

interface PodSpec {
  readonly containers: [PodContainer];
  readonly securityContext: {
    readonly runAsUser: number;
    readonly runAsGroup: number;
    readonly fsGroup: number;
  };
  readonly volumes: {
    readonly name: string;
    readonly secret?: {
      readonly secretName: string;
      readonly defaultMode: number;
      readonly items?: { readonly key: string }[];
    };
    readonly configMap?: { readonly name: string };
  }[];
}

/** The fields that are read here, of several kinds. */
export interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data?: Readonly<Record<string, string>>;
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly podManagementPolicy?: string;
    readonly publishNotReadyAddresses?: boolean;
    readonly template: { readonly spec: PodSpec };
  };
}

export interface Pod {
  readonly spec: ContainerSpec;
  readonly dnsName: string;
  readonly container: PodContainer;
}

export function parseManifests(text: string): Manifest[] {
  return parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
}

export function find(manifests: readonly Manifest[], kind: string, name: string): Manifest {
  const found = manifests.find((each) => each.kind === kind && each.metadata.name === name);
  if (found === undefined) throw new Error(`the chart has no ${kind} ${name}`);
  return found;
}

export function dataOf(
  manifests: readonly Manifest[],
  kind: "Secret" | "ConfigMap",
  name: string,
): Record<string, string> {
  const entries = Object.entries(find(manifests, kind, name).data ?? {});
  return Object.fromEntries(entries.map(([key, value]) => [key, kind === "Secret" ? atob(value) : value]));
}

/** @throws Error if a pod would wait for another, or would have no DNS name before it is ready */
export function podsOf(scope: Scope, manifests: readonly Manifest[], namespace: string): Pod[] {
  return manifests
    .filter(({ kind }) => kind === "StatefulSet")
    .flatMap(({ metadata, spec }) => {
      const service = find(manifests, "Service", spec.serviceName);
      if (spec.podManagementPolicy !== "Parallel" || service.spec.publishNotReadyAddresses !== true)
        throw new Error(`the first start of ${metadata.name} would deadlock on readiness`);
      return Array.from({ length: spec.replicas }, (_, at) => {
        const name = `${metadata.name}-${at}`;
        return {
          spec: containerOf(scope, manifests, name, spec.template.spec),
          dnsName: `${name}.${spec.serviceName}.${namespace}.svc.cluster.local`,
          container: spec.template.spec.containers[0],
        };
      });
    });
}

/** The pod of a Deployment. Its claim is an empty folder. */
export function deployedPod(scope: Scope, manifests: readonly Manifest[], name: string): Pod {
  const pod = find(manifests, "Deployment", name).spec.template.spec;
  return { spec: containerOf(scope, manifests, name, pod), dnsName: name, container: pod.containers[0] };
}

function containerOf(
  scope: Scope,
  manifests: readonly Manifest[],
  name: string,
  pod: PodSpec,
): ContainerSpec {
  const [container] = pod.containers;
  const { runAsUser, runAsGroup, fsGroup } = pod.securityContext;
  const fields: Record<string, string> = { "metadata.name": name, "spec.nodeName": `machine-of-${name}` };
  const environment: Record<string, string> = {};
  const expand = (text: string): string =>
    text.replaceAll(/\$\((\w+)\)/g, (whole, key) => environment[key] ?? whole);
  for (const { name: variable, value, valueFrom: { fieldRef, secretKeyRef: secret } = {} } of container.env) {
    const referenced = secret
      ? dataOf(manifests, "Secret", secret.name)[secret.key]
      : fields[fieldRef?.fieldPath ?? ""];
    const text = value === undefined ? referenced : expand(value);
    if (text === undefined) throw new Error(`${variable} has no value`);
    environment[variable] = text;
  }
  const mounts = container.volumeMounts.map(({ name: volume, mountPath }) => {
    const { secret, configMap } = pod.volumes.find((each) => each.name === volume) ?? {};
    const files = {
      ...(secret && dataOf(manifests, "Secret", secret.secretName)),
      ...(configMap && dataOf(manifests, "ConfigMap", configMap.name)),
    };
    const folder = scope.folder();
    for (const [file, text] of Object.entries(files)) {
      if (secret?.items?.every(({ key }) => key !== file) === true) continue;
      writeFileSync(join(folder, file), text, { mode: secret?.defaultMode ?? 0o644 });
      chownSync(join(folder, file), 0, fsGroup);
    }
    chownSync(folder, 0, fsGroup);
    chmodSync(folder, 0o770);
    return [mountPath, folder];
  });
  return {
    name,
    entrypoint: container.command,
    args: container.args.map(expand),
    environment,
    mounts: Object.fromEntries(mounts),
    user: `${runAsUser}:${runAsGroup}`,
    isReadOnly: container.securityContext.readOnlyRootFilesystem,
  };
}

/** The kubelet's request: to the pod's address, without a token and without checking the certificate. */
export function probeCommand({ ports }: PodContainer, { httpGet }: Probe, address: string): string[] {
  const port = ports.find(({ name }) => name === httpGet.port)?.containerPort;
  return ["curl", "-sSfk", `${(httpGet.scheme ?? "HTTP").toLowerCase()}://${address}:${port}${httpGet.path}`];
}

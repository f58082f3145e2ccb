import { spawn } from "node:child_process";
import { once } from "node:events";
import { join, resolve } from "node:path";
import { certificatesOf } from "#transport";
import { type Action, withActions } from "../../args/actions.ts";
import { json } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { authorityProblem, issueCertificate } from "../../deployment/certificates.ts";
import { commitChanges, hasPendingChanges } from "../../deployment/changes.ts";
import { plain, secret } from "../../deployment/files.ts";
import { scriptUpdates } from "../../deployment/folder.ts";
import { parseHost } from "../../deployment/hosts.ts";
import { type Folder, planStep, readHolders, readRotation, type Step } from "../../deployment/rotation.ts";
import { exitCodes } from "../../exit-codes.ts";
import { shellWord } from "../../output/shell.ts";
import { table } from "../../output/table.ts";
import { certsDeploy, certsInstalled } from "./flags.ts";
import { changingFolder, folderOf, holdingFolder, openCluster } from "./named-folder.ts";

const stepAction = (step: Step, flags: Action["flags"]): Action => ({
  flags,
  run: (context) => takeStep(context, step),
});

/** `kvorum certs` */
export const certs: Run = withActions(
  "certs",
  [certsDeploy, certsInstalled, json],
  { flags: [json], run: (context) => show(context) },
  {
    renew: stepAction("renew", [certsDeploy]),
    "add-authority": stepAction("add-authority", [certsDeploy]),
    "switch-authority": stepAction("switch-authority", [certsDeploy, certsInstalled]),
    "drop-authority": stepAction("drop-authority", [certsDeploy, certsInstalled]),
    issue: {
      names: "the host",
      flags: [],
      run: (context, host) => change(context, () => issue(context, host)),
    },
  },
);

function change(context: Context, work: () => Promise<string>): Promise<number> {
  return changingFolder(context, () => holdingFolder(context.values, work));
}

/** Takes the lock only to finish a change, so that a read-only folder can be listed. */
function show(context: Context): Promise<number> {
  const run = hasPendingChanges(folderOf(context.values)) ? change : changingFolder;
  return run(context, async () => list(context));
}

function openFolder({ values }: Context): Folder {
  const dir = folderOf(values);
  const cluster = openCluster(values);
  return { dir, cluster, rotation: readRotation(dir), holders: readHolders(dir, cluster) };
}

const timeOf = (text: string): string => new Date(text).toISOString();

function list(context: Context): string {
  const { cluster, rotation, holders } = openFolder(context);
  const authorities = certificatesOf(cluster.trusted).map((certificate) => ({
    file: "ca.pem",
    expires: timeOf(certificate.validTo),
    state: certificate.toString() === cluster.authority.cert ? "issuing" : "trusted",
  }));
  const certificates = holders.map(({ path, certificate, isDeployed }) => ({
    file: `${path}/cert.pem`,
    expires: certificate === undefined ? null : timeOf(certificate.validTo),
    state: certificate === undefined ? "unreadable" : isDeployed ? "deployed" : "not deployed",
  }));
  const rows = [...authorities, ...certificates];
  if (context.values.get(json, false)) return rows.map((row) => `${JSON.stringify(row)}\n`).join("");
  const columns = (["file", "expires", "state"] as const).map((key) => ({
    title: key.toUpperCase(),
    cell: (row: (typeof rows)[number]) => row[key],
  }));
  const next = `A rotation is in progress. Its next step is kvorum certs ${rotation.next}.\n`;
  return table(columns, rows) + ("other" in rotation ? next : "");
}

async function takeStep(context: Context, step: Step): Promise<number> {
  const { values, environment, io } = context;
  const deploys = values.get(certsDeploy, false);
  const script = resolve(folderOf(values), "deploy.sh");
  await change(context, async () => {
    const folder = openFolder(context);
    const { dir, holders } = folder;
    const installed = values.get(certsInstalled, []).map(parseHost);
    const unknown = installed.find((name) => !holders.some(({ host }) => host === name));
    if (unknown !== undefined) throw new UsageError(`--installed: ${unknown} has no folder in ${dir}`);
    const scripts = scriptUpdates(dir);
    commitChanges(dir, { ...scripts.files, ...(await planStep(folder, step, installed)) });
    return (
      scripts.note + report(openFolder(context), step) + (deploys ? "" : `Next:\n\n  ${shellWord(script)}\n`)
    );
  });
  if (!deploys) return exitCodes.ok;
  await io.flushed();
  const child = spawn("sh", [script], { stdio: "inherit", env: environment });
  io.onStop(() => child.kill());
  const [code] = await once(child, "exit");
  if (code === 0) return exitCodes.ok;
  io.err(
    `kvorum: the folder has the new certificates, but the deployment failed: repeat only ${shellWord(script)}\n`,
  );
  return exitCodes.failed;
}

function report({ dir, cluster, holders }: Folder, step: Step): string {
  const authorities = join(dir, "ca.pem");
  const outcomes: Record<Step, string> = {
    renew: "The certificates are renewed.",
    "add-authority": `Step 1 of 3: ${authorities} has both authorities. Give it to every application, browser and scraper before you run kvorum certs switch-authority.`,
    "switch-authority":
      "Step 2 of 3: the new authority issues the certificates. The last step is kvorum certs drop-authority.",
    "drop-authority": `Step 3 of 3: the old authority is dropped. Give ${authorities} to the applications again, so that they drop it too.`,
  };
  const expires = holders[0]?.certificate?.validTo;
  const isCapped = step === "renew" && expires === certificatesOf(cluster.authority.cert)[0]?.validTo;
  const lines = [
    outcomes[step],
    ...(expires === undefined ? [] : [`The certificates expire at ${timeOf(expires)}.`]),
    ...(isCapped
      ? ["The authority expires then too: replace it, starting with kvorum certs add-authority."]
      : []),
    ...holders
      .filter(({ path }) => path.startsWith("clients/"))
      .map(({ host, path }) => `Copy the files of ${join(dir, path)} to ${host} yourself.`),
  ];
  return `${lines.join("\n")}\n`;
}

/** Issues a certificate for a machine that deploy.sh does not manage, such as a router's. */
async function issue(context: Context, name: string): Promise<string> {
  const host = parseHost(name);
  const { dir, cluster, holders } = openFolder(context);
  if (holders.some((holder) => holder.host === host))
    throw new Error(`${host} already has a certificate, which kvorum certs renew replaces`);
  const problem = authorityProblem(cluster.authority);
  if (problem !== undefined) throw new Error(`the authority cannot issue certificates: ${problem}`);
  const { cert, key } = await issueCertificate(cluster.authority, host);
  commitChanges(dir, {
    [`clients/${host}/ca.pem`]: plain(cluster.trusted),
    [`clients/${host}/cert.pem`]: plain(cert),
    [`clients/${host}/key.pem`]: secret(key),
  });
  return `wrote ca.pem, cert.pem and key.pem in ${join(dir, "clients", host)}\n`;
}

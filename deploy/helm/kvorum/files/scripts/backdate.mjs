/**
 * The Job that backdates the certificate that its revision has issued, and the authority if that is new too.
 * Machines whose clocks are behind that of Helm's machine would otherwise reject them. If the Job fails, the
 * certificates stay as Helm issued them.
 * @module
 */
import { kubernetes, log, variable } from "./api.mjs";
import { backdate } from "./validity.mjs";

/**
 * @typedef {{ manager: string, fieldsV1: { "f:data"?: object } }} Owner
 * @typedef {{ name: string, resourceVersion: string, labels?: object, annotations?: object,
 *   managedFields?: Owner[] }} Metadata
 * @typedef {{ metadata: Metadata, data: Record<string, string> }} Secret
 */

/**
 * @param {string} suffix
 * @returns {Promise<Secret>}
 */
function secretOf(suffix) {
  return kubernetes("GET", "api/v1", `secrets/${variable("CLUSTER")}-${suffix}`);
}

/**
 * @param {Secret} secret
 * @param {string} key
 */
function textOf({ data }, key) {
  return atob(data[key] ?? "");
}

const ca = await secretOf("ca");
const tls = await secretOf("tls");
// A Job that is late must not shorten the life of a later certificate.
if (textOf(tls, "tls.crt").includes(variable("SERIAL"))) {
  const issuer = { cert: textOf(ca, "tls.crt"), key: textOf(ca, "tls.key") };
  const fromMs = Number(variable("VALID_FROM")) * 1_000;
  const data = { ...tls.data };
  for (const key of ["ca.crt", "tls.crt"]) data[key] = btoa(await backdate(textOf(tls, key), fromMs, issuer));
  // Under any other name than Helm's, the change would conflict with Helm's next server-side apply. An apply
  // removes what it omits, so it repeats the whole Secret.
  const { managedFields = [], name, resourceVersion, labels, annotations } = tls.metadata;
  const owner = managedFields.find(({ fieldsV1 }) => "f:tls.crt" in (fieldsV1["f:data"] ?? {}));
  const path = `secrets/${name}?force=true&fieldManager=${encodeURIComponent(owner?.manager ?? "helm")}`;
  const body = { ...tls, metadata: { name, resourceVersion, labels, annotations }, data };
  await kubernetes("PATCH", "api/v1", path, body, "application/apply-patch+yaml");
  log(`the certificate is valid from ${new Date(fromMs).toISOString()}`);
} else {
  log("the certificate has been replaced since this revision");
}

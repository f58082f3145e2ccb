/** The programs for Node that deploy.sh and install.sh run on a host. @module */

/**
 * A program for `node - SECONDS` on a host, which waits that long until its node responds to `path` with 200.
 * The request stays on the host and carries no secret, so the certificate is not checked.
 */
export function waitFor(path: string): string {
  return `const { http } = JSON.parse(require("fs").readFileSync("/etc/kvorum/kvorum.json", "utf8").trim());
const options = { rejectUnauthorized: false, headers: { host: "localhost" } };
let problem = "no response";
const retry = (text) => { problem = text; setTimeout(poll, 200); };
const poll = () => require("https")
  .get("https://" + http + "${path}", options, (response) =>
    response.statusCode === 200 ? process.exit(0) : require("stream/consumers").text(response).then(retry, retry))
  // A node that demands a client certificate is running, and reveals no more.
  .on("error", (error) => (/ALERT/.test(error.code) ? process.exit(0) : retry(error.message)));
setTimeout(() => { console.error(String(problem)); process.exit(1); }, process.argv[2] * 1000);
poll();`;
}

/** A program for `node - HOST:PORT` on a host, which waits until the follower there has reached its store. */
export const waitForBackup = `const poll = () => fetch("http://" + process.argv[2] + "/metrics")
  .then((response) => response.text())
  .catch(() => "")
  .then((page) => (/^kvorum_backup_(active|stored_objects_total) [1-9]/m.test(page) ? process.exit(0) : setTimeout(poll, 200)));
setTimeout(() => process.exit(1), 60000);
poll();`;

/**
 * A program for `node - FOLDER`, which prints why the host must not get the folder's certificates. The old
 * and the new files must accept each other's certificate, because the host's peers have the one or the other.
 */
export const checkCertificates = `const { X509Certificate, createPrivateKey } = require("crypto");
const { readFileSync } = require("fs");
const [folder, installed] = [process.argv[2], "/etc/kvorum"];
const fail = (text) => { console.log(text); process.exit(1); };
const read = (dir, name) => readFileSync(dir + "/" + name, "utf8");
const certificates = (dir, name) => {
  try {
    return read(dir, name).match(/-----BEGIN CERTIFICATE-----[^-]*(-----END CERTIFICATE-----)?/g).map((block) => new X509Certificate(block));
  } catch {
    return dir === folder ? fail(name + " has no certificate, or a damaged one") : [];
  }
};
const trusts = (authorities, chain) => chain.some((each) => authorities.some(({ publicKey }) => each.verify(publicKey)));
const [authorities, chain] = [certificates(folder, "ca.pem"), certificates(folder, "cert.pem")];
const [oldAuthorities, oldChain] = [certificates(installed, "ca.pem"), certificates(installed, "cert.pem")];
try {
  if (!chain[0].checkPrivateKey(createPrivateKey(read(folder, "key.pem")))) fail("key.pem does not belong to cert.pem");
} catch {
  fail("key.pem is missing, damaged or encrypted");
}
if (!trusts(authorities, chain)) fail("cert.pem is from no authority of ca.pem");
const { validFrom, validTo, fingerprint256 } = chain[0];
if (fingerprint256 !== oldChain[0]?.fingerprint256 && (Date.parse(validFrom) > Date.now() || Date.parse(validTo) < Date.now()))
  fail("cert.pem is valid only from " + validFrom + " to " + validTo + ": check the clock, or run kvorum certs renew");
if (oldAuthorities.length > 0 && !(trusts(oldAuthorities, chain) && (oldChain.length === 0 || trusts(authorities, oldChain))))
  fail("/etc/kvorum belongs to a cluster with another certificate authority, or this host has missed a step of a rotation");`;

/**
 * A program for `node -`, which waits until the node and NATS present the installed certificate. A server
 * that is not running will read it when it starts.
 */
export const waitForCertificates = `const { readFileSync } = require("fs");
const { http, tls_cert: served } = JSON.parse(readFileSync("/etc/kvorum/kvorum.json", "utf8").trim());
const identity = { cert: readFileSync("/etc/kvorum/cert.pem"), key: readFileSync("/etc/kvorum/key.pem"), rejectUnauthorized: false };
const presents = (host, port, greets, file) => new Promise((resolve) => {
  const wanted = new (require("crypto").X509Certificate)(readFileSync(file)).fingerprint256;
  const socket = require("net").connect(port, host).on("error", (error) => resolve(error.code === "ECONNREFUSED"));
  socket.once(greets ? "data" : "connect", () => {
    const secure = require("tls").connect({ socket, ...identity }, () => {
      resolve(secure.getPeerCertificate().fingerprint256 === wanted);
      secure.end();
    }).on("error", () => resolve(false));
  });
});
const [, host, port] = /^\\[?(.*?)]?:(\\d+)$/.exec(http);
let server;
const poll = async () => {
  server = "the node";
  if (await presents(host, port, false, served)) {
    server = "NATS";
    if (await presents("127.0.0.1", 4222, true, "/etc/kvorum/cert.pem")) process.exit(0);
  }
  setTimeout(poll, 200);
};
setTimeout(() => { console.log(server); process.exit(1); }, 60000);
poll();`;

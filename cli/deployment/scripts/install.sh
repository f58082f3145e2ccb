#!/bin/sh
# Installs this folder on its host, and starts the services. Run it as root:
#   sh install.sh [kvorum-VERSION.tgz]      (default: a tarball in this folder, if there is one)
# It can be repeated. Running services reload their tokens and certificates, and are not restarted;
# only the follower of a backup or a standby restarts for a new build or new settings, and continues its work.
set -eu
umask 022
# The services find their programs in these folders only.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

fail() { echo "install.sh: $*" >&2; exit 1; }
has() { command -v "$1" >/dev/null; }

[ "$(id -u)" = 0 ] || fail "run it as root"
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
[ $# -gt 0 ] || for file in "$here"/*.tgz; do [ ! -f "$file" ] || set -- "$file"; done
[ $# = 0 ] || [ -f "$1" ] || fail "$1 does not exist"
[ $# -gt 0 ] || [ -x /usr/local/bin/kvorum ] || fail "kvorum is not installed yet: pass its tarball"
has systemctl || fail "this host has no systemd"
{ has node && has npm; } || fail "install Node 26 or newer with npm, in /usr/bin or /usr/local/bin"
node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)' ||
  fail "Kvorum needs Node 26 or newer, and this host has $(node --version)"
has nats-server || has apt-get || fail "install nats-server 2.9 or newer"
if systemctl is-active --quiet nats-server; then
  fail "nats-server.service is running, and Kvorum's own server needs its port: systemctl disable --now nats-server"
fi
# A node also reads UTF-16, but this script, deploy.sh and systemd do not.
require_utf8() { [ "$(tr -cd '\000' <"$here/$1" | wc -c)" = 0 ] || fail "$1 is not UTF-8: save it as UTF-8"; }
require_utf8 kvorum.json
check_certificates() {
  node - "$here" <<'END'
const { X509Certificate, createPrivateKey } = require("crypto");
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
  fail("/etc/kvorum belongs to a cluster with another certificate authority, or this host has missed a step of a rotation");
END
}
problem=$(check_certificates) || fail "$problem"
users="kvorum kvorum-nats"
followers=
for name in backup standby; do
  [ ! -f "$here/kvorum-$name.service" ] || { followers="$followers $name" && users="$users kvorum-$name"; }
done
archive=
[ ! -f "$here/kvorum-backup.service" ] || archive=$(sed -n 's/^ReadWritePaths=//p' "$here/kvorum-backup.service")
[ -z "$archive" ] || [ -d "$(dirname "$archive")" ] || fail "$(dirname "$archive") does not exist: mount the backup's storage"
# check_variables FILE
check_variables() {
  require_utf8 "$1"
  # The message has only the line's number, because the line may hold a secret.
  line=$(sed -En "/^AWS_[A-Z0-9_]+=([[:space:]]*(\"[^\"]*\"|'[^']*')|[^\"']*)[[:space:]]+#/{=;q;}" "$here/$1")
  [ -z "$line" ] || fail "$1, line $line: systemd would read the comment as part of the value: move it to its own line"
  needed="AWS_REGION|AWS_DEFAULT_REGION|AWS_ENDPOINT_URL|AWS_ENDPOINT_URL_S3"
  # Without static keys, the follower uses a role. A line that systemd would ignore, as with "export", counts as a key.
  if grep -Eq "^[^#]*AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY)=.*[^[:space:]\"']" "$here/$1"; then
    needed="AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY $needed"
  fi
  for variable in $needed; do
    grep -Eq "^($variable)=.*[^[:space:]\"']" "$here/$1" ||
      fail "$1 in this host's folder has no value for $variable: expected a line that starts with NAME=VALUE"
  done
}
# keys_in FILE...: finds the keys in every form that kvorum reads, such as indented or in UTF-16.
keys_in() {
  for key_file in "$@"; do cat "$key_file" && echo; done | tr -d '\000' | tr '\r' '\n' |
    LC_ALL=C sed -n 's/^[^#]*\(AGE-SECRET-KEY-[0-9A-Z]*\).*/\1/p' | sort -u
}
# check_keys FILE: a key that was added on the host may be the only copy.
check_keys() {
  require_utf8 "$1"
  [ -f "/etc/kvorum/$1" ] || return 0
  all=$(keys_in "$here/$1" "/etc/kvorum/$1")
  [ "$all" = "$(keys_in "$here/$1")" ] ||
    fail "/etc/kvorum/$1 has a key that the folder's lacks: copy it to the folder, or delete it on the host too"
}
for name in $followers; do
  [ ! -f "$here/$name.env" ] || [ -e "/etc/kvorum/$name.env" ] || check_variables "$name.env"
  [ ! -f "$here/$name.key" ] || check_keys "$name.key"
done

if ! has nats-server; then
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qq nats-server
  # The package starts a server without authentication.
  systemctl disable --now nats-server
fi
[ $# = 0 ] || npm install --global --prefix /usr/local --no-fund --no-audit --loglevel error "$(realpath "$1")" ||
  fail "npm could not install $1: the host needs an npm registry, or a tarball that contains its dependencies"

# Each program has its own user, so that it cannot read the others' secrets.
for user in $users; do
  id "$user" >/dev/null 2>&1 || useradd --system --user-group --home-dir /nonexistent --shell /usr/sbin/nologin "$user"
done
cd "$here"
install -d /etc/kvorum
# All files are written before the first is renamed, so that a full disk cannot part a certificate from its key.
staged=
trap 'for file in $staged check-kvorum.json check-nats-server.conf; do rm -f "/etc/kvorum/.$file"; done' EXIT
stage() { staged="$staged $1"; install -m "$2" -o "$3" -g "$4" "$1" "/etc/kvorum/.$1"; }
for file in ca.pem cert.pem kvorum.json; do stage "$file" 644 root root; done
stage key.pem 640 root kvorum
stage tokens 600 kvorum root
stage nats-server.conf 600 kvorum-nats root
for name in $followers; do
  stage "$name.json" 600 "kvorum-$name" root
  [ ! -f "$name.key" ] || stage "$name.key" 600 "kvorum-$name" root
done
# A running server would only log a bad file, keep a revoked token, and fail at its next start.
for file in kvorum.json nats-server.conf; do
  (umask 077 && sed -E 's,/etc/kvorum/(ca.pem|cert.pem|key.pem|tokens)",/etc/kvorum/.\1",g' "$file" >"/etc/kvorum/.check-$file")
done
check() { problem=$(env -i PATH="$PATH" "$@" 2>&1) || fail "/etc/kvorum is unchanged: $problem"; }
check nats-server -t -c /etc/kvorum/.check-nats-server.conf
check kvorum node --check-config --config /etc/kvorum/.check-kvorum.json
if systemctl is-active --quiet kvorum && ! cmp -s kvorum.json /etc/kvorum/kvorum.json; then
  echo "kvorum.json has changed, and applies from the node's next restart"
fi
# Running services read these files at any time, so each is replaced in one step.
for file in $staged; do mv "/etc/kvorum/.$file" "/etc/kvorum/$file"; done
install -m 644 kvorum.service kvorum-nats.service /etc/systemd/system
for name in $followers; do
  install -m 644 "kvorum-$name.service" /etc/systemd/system
  [ -f "$name.env" ] || continue
  # The credentials may have been rotated on the host. Only systemd reads them.
  [ -e "/etc/kvorum/$name.env" ] || install -m 600 "$name.env" /etc/kvorum
  cmp -s "$name.env" "/etc/kvorum/$name.env" || echo "kept /etc/kvorum/$name.env, which differs from the folder's"
done
# A directory with contents keeps its owner, because it may have another use.
if [ -n "$archive" ] && { [ ! -e "$archive" ] || [ -z "$(find "$archive/" -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; }; then
  install -d -m 700 -o kvorum-backup -g kvorum-backup "$archive"
fi

systemctl daemon-reload
systemctl enable --quiet kvorum-nats kvorum
systemctl reload-or-restart kvorum-nats kvorum
# A node opens its port while it waits for the other founders.
node - 60 <<'END' || fail "the node has not started: see journalctl -u kvorum -u kvorum-nats"
const { http } = JSON.parse(require("fs").readFileSync("/etc/kvorum/kvorum.json", "utf8").trim());
const options = { rejectUnauthorized: false, headers: { host: "localhost" } };
let problem = "no response";
const retry = (text) => { problem = text; setTimeout(poll, 200); };
const poll = () => require("https")
  .get("https://" + http + "/healthz", options, (response) =>
    response.statusCode === 200 ? process.exit(0) : require("stream/consumers").text(response).then(retry, retry))
  // A node that demands a client certificate is running, and reveals no more.
  .on("error", (error) => (/ALERT/.test(error.code) ? process.exit(0) : retry(error.message)));
setTimeout(() => { console.error(String(problem)); process.exit(1); }, process.argv[2] * 1000);
poll();
END
await_certificates() {
  node - <<'END'
const { readFileSync } = require("fs");
const { http, nodes = 1, tls_cert: served } = JSON.parse(readFileSync("/etc/kvorum/kvorum.json", "utf8").trim());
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
const [, host, port] = /^\[?(.*?)]?:(\d+)$/.exec(http);
let server;
const poll = async () => {
  server = "a node";
  // The nodes of a host have consecutive ports.
  const loaded = await Promise.all(Array.from({ length: nodes }, (_, at) => presents(host, Number(port) + at, false, served)));
  if (loaded.every(Boolean)) {
    server = "NATS";
    if (await presents("127.0.0.1", 4222, true, "/etc/kvorum/cert.pem")) process.exit(0);
  }
  setTimeout(poll, 200);
};
setTimeout(() => { console.log(server); process.exit(1); }, 60000);
poll();
END
}
server=$(await_certificates) || fail "${server:-a server} has not loaded the certificate: see journalctl -u kvorum -u kvorum-nats"
echo "the node is running"
for name in $followers; do
  systemctl enable --quiet "kvorum-$name"
  # The follower reads ca.pem for each request, and these files only when it starts.
  settings=$(cat "kvorum-$name.service" "$name.json" "/etc/kvorum/$name.env" "$name.key" 2>/dev/null | sha256sum)
  if [ $# -gt 0 ] || ! systemctl is-active --quiet "kvorum-$name" || [ "$settings" != "$(cat "/etc/kvorum/.$name-started" 2>/dev/null)" ]; then
    systemctl restart "kvorum-$name"
    (umask 077 && echo "$settings" >"/etc/kvorum/.$name-started")
  fi
done

/** The shell scripts that install a host's folder. They are the same for every cluster. @module */

/**
 * A program for `node - SECONDS` on a host, which waits that long until its node responds to `path` with 200.
 * The request stays on the host and carries no secret, so the certificate is not checked.
 */
function waitFor(path: string): string {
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
const waitForBackup = `const poll = () => fetch("http://" + process.argv[2] + "/metrics")
  .then((response) => response.text())
  .catch(() => "")
  .then((page) => (/^kvorum_backup_(active|stored_objects_total) [1-9]/m.test(page) ? process.exit(0) : setTimeout(poll, 200)));
setTimeout(() => process.exit(1), 60000);
poll();`;

/** Runs on the operator's machine. */
export const deployScript: string = `#!/bin/sh
# Copies each host's folder to that host over ssh, and runs its install.sh as root.
#   deploy.sh [--restart] [kvorum-VERSION.tgz] [HOST...]
# Without a tarball, only the configuration is installed. Without hosts, it installs all, and waits until they are ready.
# --restart then restarts one host at a time, each as soon as the cluster can do without it.
# SSH_USER names the login, which must be root or be allowed to use sudo without a password.
set -eu

fail() { echo "deploy.sh: $*" >&2; exit 1; }

restart=
if [ "\${1:-}" = --restart ]; then
  restart=yes
  shift
  command -v kvorum >/dev/null || fail "--restart needs the kvorum command on this machine"
fi
tarball=
case "\${1:-}" in
*.tgz)
  [ -f "$1" ] || fail "$1 does not exist"
  tarball=$(CDPATH='' cd -- "$(dirname -- "$1")" && pwd)/$(basename -- "$1")
  shift
  ;;
esac
CDPATH='' cd -- "$(dirname -- "$0")/hosts"
named=$#
[ "$named" -gt 0 ] || set -- *
for host in "$@"; do
  case "$host" in -* | */*) fail "$host is neither a host nor a tarball (.tgz)" ;; esac
  [ -f "$host/install.sh" ] || fail "$host has no folder: create it with kvorum init --add"
done

on() { ssh -- "\${SSH_USER:+$SSH_USER@}$1" "$2"; }

pack() {
  if [ -z "$tarball" ]; then
    tar -cf - -C "$1" .
  else
    tar -cf - -C "$1" . -C "$(dirname "$tarball")" "./$(basename "$tarball")"
  fi
}

for host in "$@"; do
  echo "== $host"
  # shellcheck disable=SC2016 # the host's shell expands these variables
  pack "$host" | on "$host" '
    set -e
    folder=$(mktemp -d)
    trap "rm -rf $folder" EXIT
    tar -xmof - -C "$folder"
    if [ "$(id -u)" = 0 ]; then sh "$folder/install.sh"; else sudo -n sh "$folder/install.sh"; fi
  ' || fail "$host is not installed: correct the cause, and repeat this command"
done

await_ready() {
  on "$1" "node - $2" <<'END' || fail "$1 is not ready: see journalctl -u kvorum -u kvorum-nats there"
${waitFor("/readyz")}
END
}

nodes_of() {
  node - "$1/kvorum.json" <<'END'
const { name, nodes = 1 } = JSON.parse(require("fs").readFileSync(process.argv[2], "utf8").trim());
for (let i = 1; i <= nodes; i++) console.log(nodes > 1 ? name + "-" + i : name);
END
}

# These would override admin.json, and may belong to another cluster.
unset KVORUM_URL KVORUM_TOKEN KVORUM_TLS_CA
[ -z "$restart" ] || for host in "$@"; do
  echo "== restarting $host"
  names=$(nodes_of "$host")
  for name in $names; do
    kvorum nodes can-stop "$name" --within 10m --config ../admin.json ||
      fail "$host and the hosts after it are not restarted"
  done
  # shellcheck disable=SC2016 # the host's shell expands these variables
  on "$host" 'if [ "$(id -u)" = 0 ]; then systemctl restart kvorum; else sudo -n systemctl restart kvorum; fi' ||
    fail "$host has not restarted"
  await_ready "$host" 600
done

# Named hosts may be only some of the founders, which cannot be ready without the others.
[ "$named" = 0 ] || exit 0
for host in "$@"; do await_ready "$host" 60; done
echo "the cluster is ready"

for host in "$@"; do
  [ -f "$host/kvorum-backup.service" ] || continue
  address=$(sed -n 's/^ExecStart=.* --metrics \\([^ ]*\\).*/\\1/p' "$host/kvorum-backup.service")
  [ -n "$address" ] || continue
  on "$host" "node - '$address'" <<'END' || fail "the backup has not started: see journalctl -u kvorum-backup on $host"
${waitForBackup}
END
  echo "the backup runs on $host"
done
`;

/** Runs on a host. Its checks come before its first change. */
export const installScript: string = `#!/bin/sh
# Installs this folder on its host, and starts the services. Run it as root:
#   sh install.sh [kvorum-VERSION.tgz]      (default: a tarball in this folder, if there is one)
# It can be repeated. Running services reload their tokens and certificates, and are not restarted;
# only the backup, if this host has it, restarts and continues its archive.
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
{ has node && has npm; } || fail "install Node 20.19 or newer with npm, in /usr/bin or /usr/local/bin"
node -e 'const [major, minor] = process.versions.node.split("."); process.exit(major * 1000 + +minor < 20019 ? 1 : 0)' ||
  fail "Kvorum needs Node 20.19 or newer, and this host has $(node --version)"
has nats-server || has apt-get || fail "install nats-server 2.9 or newer"
if systemctl is-active --quiet nats-server; then
  fail "nats-server.service is running, and Kvorum's own server needs its port: systemctl disable --now nats-server"
fi
if [ -f /etc/kvorum/ca.pem ] && [ "$(cat /etc/kvorum/ca.pem)" != "$(cat "$here/ca.pem")" ]; then
  fail "/etc/kvorum belongs to a cluster with another certificate authority"
fi
users="kvorum kvorum-nats"
archive=
if [ -f "$here/kvorum-backup.service" ]; then
  users="$users kvorum-backup"
  archive=$(sed -n 's/^ReadWritePaths=//p' "$here/kvorum-backup.service")
fi
[ -z "$archive" ] || [ -d "$(dirname "$archive")" ] || fail "$(dirname "$archive") does not exist: mount the backup's storage"
if [ -f "$here/backup.env" ] && [ ! -e /etc/kvorum/backup.env ]; then
  for name in AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY "AWS_REGION|AWS_DEFAULT_REGION|AWS_ENDPOINT_URL|AWS_ENDPOINT_URL_S3"; do
    grep -Eq "^($name)=[[:space:]]*[^[:space:]]" "$here/backup.env" || fail "backup.env in this host's folder has no value for $name"
  done
fi

if ! has nats-server; then
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qq nats-server
  # The package starts a server without authentication.
  systemctl disable --now nats-server
fi
[ $# = 0 ] || npm install --global --prefix /usr/local --no-fund --no-audit --loglevel error "$(realpath "$1")"
# npm may skip this hook, and ignores its failure. It has nothing to do if the library of this platform is in place.
node /usr/local/lib/node_modules/kvorum/dist/storage/rocks/rocks-install.js

# Each program has its own user, so that it cannot read the others' secrets.
for user in $users; do
  id "$user" >/dev/null 2>&1 || useradd --system --user-group --home-dir /nonexistent --shell /usr/sbin/nologin "$user"
done
cd "$here"
install -d /etc/kvorum
install -m 644 ca.pem cert.pem kvorum.json /etc/kvorum
install -m 640 -g kvorum key.pem /etc/kvorum
install -m 600 -o kvorum tokens /etc/kvorum
install -m 600 -o kvorum-nats nats-server.conf /etc/kvorum
install -m 644 kvorum.service kvorum-nats.service /etc/systemd/system
if [ -f kvorum-backup.service ]; then
  install -m 600 -o kvorum-backup backup.json /etc/kvorum
  install -m 644 kvorum-backup.service /etc/systemd/system
fi
# The credentials may have been rotated on the host. Only systemd reads them.
if [ -f backup.env ]; then
  [ -e /etc/kvorum/backup.env ] || install -m 600 backup.env /etc/kvorum
  cmp -s backup.env /etc/kvorum/backup.env || echo "kept /etc/kvorum/backup.env, which differs from the folder's"
fi
# A directory with contents keeps its owner, because it may have another use.
if [ -n "$archive" ] && { [ ! -e "$archive" ] || [ -z "$(find "$archive/" -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; }; then
  install -d -m 700 -o kvorum-backup -g kvorum-backup "$archive"
fi

systemctl daemon-reload
systemctl enable --quiet kvorum-nats kvorum
systemctl reload-or-restart kvorum-nats kvorum
# A node opens its port while it waits for the other founders.
node - 60 <<'END' || fail "the node has not started: see journalctl -u kvorum -u kvorum-nats"
${waitFor("/healthz")}
END
echo "the node is running"
if [ -f kvorum-backup.service ]; then
  systemctl enable --quiet kvorum-backup
  systemctl restart kvorum-backup
fi
`;

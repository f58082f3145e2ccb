/** install.sh, which runs on a host. It is the same for every cluster. @module */
import { checkCertificates, waitFor, waitForCertificates } from "./host-programs.ts";

/** Its checks come before it replaces any file that a service reads. */
export const installScript: string = `#!/bin/sh
# Installs this folder on its host, and starts the services. Run it as root:
#   sh install.sh [kvorum-VERSION.tgz]      (default: a tarball in this folder, if there is one)
# It can be repeated. Running services reload their tokens and certificates, and are not restarted;
# only the backup, if this host has it, restarts for a new build or new settings, and continues its archive.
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
# A node also reads UTF-16, but this script, deploy.sh and systemd do not.
require_utf8() { [ "$(tr -cd '\\000' <"$here/$1" | wc -c)" = 0 ] || fail "$1 is not UTF-8: save it as UTF-8"; }
require_utf8 kvorum.json
check_certificates() {
  node - "$here" <<'END'
${checkCertificates}
END
}
problem=$(check_certificates) || fail "$problem"
users="kvorum kvorum-nats"
archive=
if [ -f "$here/kvorum-backup.service" ]; then
  users="$users kvorum-backup"
  archive=$(sed -n 's/^ReadWritePaths=//p' "$here/kvorum-backup.service")
fi
[ -z "$archive" ] || [ -d "$(dirname "$archive")" ] || fail "$(dirname "$archive") does not exist: mount the backup's storage"
if [ -f "$here/backup.env" ] && [ ! -e /etc/kvorum/backup.env ]; then
  require_utf8 backup.env
  # The message has only the line's number, because the line may hold a secret.
  line=$(sed -En "/^AWS_[A-Z0-9_]+=([[:space:]]*(\\"[^\\"]*\\"|'[^']*')|[^\\"']*)[[:space:]]+#/{=;q;}" "$here/backup.env")
  [ -z "$line" ] || fail "backup.env, line $line: systemd would read the comment as part of the value: move it to its own line"
  for name in AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY "AWS_REGION|AWS_DEFAULT_REGION|AWS_ENDPOINT_URL|AWS_ENDPOINT_URL_S3"; do
    grep -Eq "^($name)=.*[^[:space:]\\"']" "$here/backup.env" ||
      fail "backup.env in this host's folder has no value for $name: expected a line that starts with NAME=VALUE"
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
# All files are written before the first is renamed, so that a full disk cannot part a certificate from its key.
staged=
trap 'for file in $staged check-kvorum.json check-nats-server.conf; do rm -f "/etc/kvorum/.$file"; done' EXIT
stage() { staged="$staged $1"; install -m "$2" -o "$3" -g "$4" "$1" "/etc/kvorum/.$1"; }
for file in ca.pem cert.pem kvorum.json; do stage "$file" 644 root root; done
stage key.pem 640 root kvorum
stage tokens 600 kvorum root
stage nats-server.conf 600 kvorum-nats root
[ ! -f kvorum-backup.service ] || stage backup.json 600 kvorum-backup root
# A running server would only log a bad file, keep a revoked token, and fail at its next start.
for file in kvorum.json nats-server.conf; do
  (umask 077 && sed -E 's,/etc/kvorum/(ca.pem|cert.pem|key.pem|tokens)",/etc/kvorum/.\\1",g' "$file" >"/etc/kvorum/.check-$file")
done
check() { problem=$(env -i PATH="$PATH" "$@" 2>&1) || fail "/etc/kvorum is unchanged: $problem"; }
check nats-server -t -c /etc/kvorum/.check-nats-server.conf
# An earlier build lacks the flag.
case $(kvorum node --help) in *--check-config*) check kvorum node --check-config --config /etc/kvorum/.check-kvorum.json ;; esac
if systemctl is-active --quiet kvorum && ! cmp -s kvorum.json /etc/kvorum/kvorum.json; then
  echo "kvorum.json has changed, and applies from the node's next restart"
fi
# Running services read these files at any time, so each is replaced in one step.
for file in $staged; do mv "/etc/kvorum/.$file" "/etc/kvorum/$file"; done
install -m 644 kvorum.service kvorum-nats.service /etc/systemd/system
[ ! -f kvorum-backup.service ] || install -m 644 kvorum-backup.service /etc/systemd/system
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
await_certificates() {
  node - <<'END'
${waitForCertificates}
END
}
server=$(await_certificates) || fail "\${server:-a server} has not loaded the certificate: see journalctl -u kvorum -u kvorum-nats"
echo "the node is running"
if [ -f kvorum-backup.service ]; then
  systemctl enable --quiet kvorum-backup
  # The follower reads ca.pem for each request, and these files only when it starts.
  settings=$(cat kvorum-backup.service backup.json /etc/kvorum/backup.env 2>/dev/null | sha256sum)
  if [ $# -gt 0 ] || ! systemctl is-active --quiet kvorum-backup || [ "$settings" != "$(cat /etc/kvorum/.backup-started 2>/dev/null)" ]; then
    systemctl restart kvorum-backup
    (umask 077 && echo "$settings" >/etc/kvorum/.backup-started)
  fi
fi
`;

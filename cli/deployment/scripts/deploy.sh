#!/bin/sh
# Copies each host's folder to that host over ssh, and runs its install.sh as root.
#   deploy.sh [--restart | --restart-nats | --restart-all] [kvorum-VERSION.tgz] [HOST...]
# Without a tarball, only the configuration is installed. Without hosts, it installs all, and waits until they are ready.
# Before a host from kvorum init --add, it installs the other hosts' configuration, which authorizes that host.
# It continues past a host that fails, then lists what is out of date there, and exits with 1.
# --restart then restarts one host's nodes at a time, each as soon as the cluster can do without them.
# --restart-nats does the same with the NATS servers, through their lame duck mode.
# --restart-all stops the nodes of all hosts, and then starts them. A cluster older than the previous release needs that.
# SSH_USER names the login, which must be root or be allowed to use sudo without a password.
set -eu
trap 'exit 130' INT

fail() { echo "deploy.sh: $*" >&2; exit 1; }

restart=
case "${1:-}" in
--restart | --restart-nats)
  restart=$1
  shift
  command -v kvorum >/dev/null || fail "$restart needs the kvorum command on this machine"
  ;;
--restart-all)
  restart=$1
  shift
  ;;
esac
tarball=
case "${1:-}" in
*.tgz)
  [ -f "$1" ] || fail "$1 does not exist"
  tarball=$(CDPATH='' cd -- "$(dirname -- "$1")" && pwd)/$(basename -- "$1")
  shift
  ;;
esac
CDPATH='' cd -- "$(dirname -- "$0")/hosts"
[ ! -e ../.pending ] || kvorum certs --dir .. >/dev/null || fail "a kvorum command was interrupted: run kvorum certs to finish it"
named=$#
[ "$named" -gt 0 ] || set -- *
for host in "$@"; do
  case "$host" in -* | */*) fail "$host is neither a host nor a tarball (.tgz)" ;; esac
  [ -f "$host/install.sh" ] || fail "$host has no folder: create it with kvorum init --add"
done

on() { ssh -o ConnectTimeout=10 -o ServerAliveInterval=5 -o ServerAliveCountMax=6 -- "${SSH_USER:+$SSH_USER@}$1" "$2"; }

# Runs the script on standard input as root.
# shellcheck disable=SC2016 # the host's shell expands these variables
as_root() { on "$1" 'if [ "$(id -u)" = 0 ]; then sh -es; else sudo -n sh -es; fi'; }

digests() {
  node - "$1" <<'END'
const [fs, folder] = [require("fs"), process.argv[2] + "/"];
for (const name of fs.readdirSync(folder))
  if (!/^[.]|[.]old$/.test(name) && fs.statSync(folder + name).isFile())
    console.log(require("crypto").createHash("sha256").update(fs.readFileSync(folder + name)).digest("hex"), name);
END
}

# Prints the files that the host has not received.
outdated() {
  [ -f "$1/.deployed" ] || { echo "all files"; return; }
  digests "$1" | grep -vxFf "$1/.deployed" | cut -d ' ' -f 2- | paste -s -d ' ' -
}

# pack HOST TARBALL
pack() {
  if [ -z "$2" ]; then
    tar -cf - -C "$1" .
  else
    tar -cf - -C "$1" . -C "$(dirname "$2")" "./$(basename "$2")"
  fi
}

# install_on HOST TARBALL
install_on() {
  echo "== $1"
  # Taken before the files are sent, so that a later edit counts as not received.
  receipt=$(digests "$1")
  # shellcheck disable=SC2016 # the host's shell expands these variables
  pack "$1" "$2" | on "$1" '
    set -e
    folder=$(mktemp -d)
    trap "rm -rf $folder" EXIT
    tar -xmof - -C "$folder"
    if [ "$(id -u)" = 0 ]; then sh "$folder/install.sh"; else sudo -n sh "$folder/install.sh"; fi
  ' || { echo "deploy.sh: $1 is not installed; continuing" >&2; return 1; }
  echo "$receipt" >"$1/.deployed" && rm -f "$1/.added"
}

known='' added='' unnamed='' failed=''
for host in "$@"; do
  if [ -e "$host/.added" ]; then added="$added $host"; else known="$known $host"; fi
done
for host in *; do
  case " $* " in *" $host "*) ;; *) [ ! -f "$host/install.sh" ] || unnamed="$unnamed $host" ;; esac
done

# Added hosts come last: a NATS server that knows a replaced host by its old ID would deny the new node.
[ -z "$added" ] || for host in $unnamed; do
  [ -e "$host/.added" ] || install_on "$host" "" || true
done
for host in $known $added; do install_on "$host" "$tarball" || failed="$failed $host"; done

for host in $failed; do
  files=$(outdated "$host")
  echo "deploy.sh: $host is out of date: ${files:-no file has changed}${tarball:+, and the tarball}" >&2
done
for host in $unnamed; do
  files=$(outdated "$host")
  [ -z "$files" ] || echo "$host was not named, and is out of date: $files"
done
[ -z "$failed" ] || fail "not installed:$failed. ${restart:+No host was restarted. }Correct the cause, and repeat this command."

# await_ready HOST SECONDS [--restart]: the nodes of a host have consecutive ports.
await_ready() {
  on "$1" "node - $2 ${3:-}" <<'END' || fail "$1 is not ready: see journalctl -u kvorum -u kvorum-nats there"
const { http, nodes = 1 } = JSON.parse(require("fs").readFileSync("/etc/kvorum/kvorum.json", "utf8").trim());
const options = { rejectUnauthorized: false, headers: { host: "localhost" } };
let [ready, problem] = [0, "no response"];
const address = () => http.replace(/\d+$/, (port) => Number(port) + ready);
const report = () => console.error(address() + ": " + problem);
const retry = (cause) => {
  problem = String(cause);
  // This node waits for all others, so further restarts would only take nodes away (R141).
  if (process.argv[3] !== "--restart" || !problem.includes("stop all nodes and routers")) return setTimeout(poll, 200);
  report();
  console.error("The other hosts are not restarted, and go on serving. Repeat the command with --restart-all in the place of --restart.");
  process.exit(1);
};
const next = () => { problem = "no response"; ++ready < nodes ? poll() : process.exit(0); };
const poll = () => require("https")
  .get("https://" + address() + "/readyz", options, (response) =>
    response.statusCode === 200 ? next() : require("stream/consumers").text(response).then(retry, retry))
  // A node that demands a client certificate is running, and reveals no more.
  .on("error", (error) => (/ALERT/.test(error.code) ? next() : retry(error.message)));
setInterval(report, 20000);
setTimeout(() => { report(); process.exit(1); }, process.argv[2] * 1000);
poll();
END
}

nodes_of() {
  node - "$1/kvorum.json" <<'END'
const { name, nodes = 1 } = JSON.parse(require("fs").readFileSync(process.argv[2], "utf8").trim());
for (let i = 1; i <= nodes; i++) console.log(nodes > 1 ? name + "-" + i : name);
END
}

# In lame duck mode, a server closes its clients one by one, and exits. They connect to the other servers.
# The next host must wait until this one accepts clients again.
restart_nats() {
  as_root "$1" <<'END'
pid=$(systemctl show --property MainPID --value kvorum-nats)
if [ "$pid" != 0 ]; then
  kill -USR2 "$pid"
  while kill -0 "$pid" 2>/dev/null; do sleep 1; done
fi
systemctl start kvorum-nats
node -e '
const poll = () => require("net").connect(4222, "127.0.0.1").on("error", () => setTimeout(poll, 200)).once("data", (info) => {
  console.log("NATS " + /"version":"(.*?)"/.exec(info)[1] + " is running");
  process.exit(0);
});
setTimeout(() => process.exit(1), 60000);
poll();' </dev/null
END
}

# on_services HOST VERB: applies systemctl to the nodes, and to the followers that depend on them.
on_services() {
  units=kvorum
  for unit in kvorum-backup kvorum-standby; do [ ! -f "$1/$unit.service" ] || units="$units $unit"; done
  echo "systemctl $2 $units" | as_root "$1"
}

# A failure on one host must not leave the others stopped.
if [ "$restart" = --restart-all ]; then
  for verb in stop start; do
    for host in "$@"; do
      echo "== $verb $host"
      on_services "$host" "$verb" || failed="$failed, $verb $host"
    done
  done
  [ -z "$failed" ] || fail "could not${failed#,}. Correct the cause, and repeat this command."
  for host in "$@"; do await_ready "$host" 600; done
  restart=
fi

# These would override admin.json, and may belong to another cluster.
unset KVORUM_URL KVORUM_TOKEN KVORUM_TLS_CA
[ -z "$restart" ] || for host in "$@"; do
  echo "== restarting $host"
  names=$(nodes_of "$host")
  for name in $names; do
    kvorum nodes can-stop "$name" --within 10m --config ../admin.json ||
      fail "$host and the hosts after it are not restarted${tarball:+; a cluster older than the previous release needs --restart-all}"
  done
  if [ "$restart" = --restart ]; then
    echo 'systemctl restart kvorum' | as_root "$host" || fail "$host has not restarted"
  else
    restart_nats "$host" || fail "NATS has not restarted on $host: see journalctl -u kvorum-nats there"
  fi
  await_ready "$host" 600 "$restart"
done

# Named hosts may be only some of the founders, which cannot be ready without the others. The backup or the
# standby of an added host has a running cluster, and is checked in any case.
checked=
for host in "$@"; do
  if [ "$named" = 0 ]; then await_ready "$host" 60; elif grep -q '"bootstrap_expect"' "$host/kvorum.json"; then continue; fi
  checked="$checked $host"
done
[ "$named" != 0 ] || echo "the cluster is ready"

for host in $checked; do
  [ -f "$host/kvorum-backup.service" ] || continue
  address=$(sed -n 's/^ExecStart=.* --metrics \([^ ]*\).*/\1/p' "$host/kvorum-backup.service")
  [ -n "$address" ] || continue
  on "$host" "node - '$address'" <<'END' || fail "the backup has not started: see journalctl -u kvorum-backup on $host"
const poll = () => fetch("http://" + process.argv[2] + "/metrics")
  .then((response) => response.text())
  .catch(() => "")
  .then((page) => (/^kvorum_backup_(active|stored_objects_total) [1-9]/m.test(page) ? process.exit(0) : setTimeout(poll, 200)));
setTimeout(() => process.exit(1), 60000);
poll();
END
  echo "the backup runs on $host"
done

# A follower stores its position once it has verified the archive.
await_standby() {
  as_root "$1" <<'END'
standby() { env -i PATH="$PATH" /usr/local/bin/kvorum standby --config /etc/kvorum/standby.json "$@" </dev/null; }
end=$(($(date +%s) + 60))
until standby --json | grep -q '"position"'; do
  if systemctl is-failed --quiet kvorum-standby || [ "$(date +%s)" -gt "$end" ]; then exit 1; fi
  sleep 1
done
standby
END
}

for host in $checked; do
  [ ! -f "$host/kvorum-standby.service" ] || await_standby "$host" ||
    fail "the cluster is no standby yet, because its follower has failed or still verifies the archive: see journalctl -u kvorum-standby on $host"
done

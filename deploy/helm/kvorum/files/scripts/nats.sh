#!/bin/sh
# Starts nats-server, and reloads it when its token or certificate changes.
set -eu
umask 077
# A changed configuration waits for the pod's turn in the rollout.
settings=$(cat /etc/nats/nats-server.conf)
# Nodes prefer a server whose name has the label of their host or zone.
zone=$(cat /tmp/zone 2>/dev/null || true)
settings="server_name: \"$POD_NAME${NODE_NAME:+,host=$NODE_NAME}${zone:+,zone=$zone}\"
$settings"

configure() {
  token=$(cat /etc/kvorum/auth/nats-token)
  routes=
  for host in $NATS_HOSTS; do routes="$routes${routes:+, }\"nats-route://server:$token@$host:6222\""; done
  printf 'QUOTED_TOKEN: "%s"\nROUTES: [%s]\n%s\n' "$token" "$routes" "$settings" >/tmp/nats-server.new
  mv /tmp/nats-server.new /tmp/nats-server.conf
}

fingerprint() {
  cat /etc/kvorum/auth/nats-token /etc/kvorum/tls/* 2>/dev/null | sha256sum
}

loaded=$(fingerprint)
configure
# nats-server keeps its configuration if the new one is unusable. $$ is the server's id after the exec.
while sleep 2 && kill -0 $$; do
  current=$(fingerprint)
  if [ "$current" != "$loaded" ] && configure; then
    loaded=$current
    kill -HUP $$
  fi
done &
exec nats-server -c /tmp/nats-server.conf "$@"

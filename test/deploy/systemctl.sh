#!/bin/sh
# Stands in for systemctl on a Machine, where no systemd runs. It runs a unit's own ExecStart and ExecReload lines with the
# unit's user, groups, environment, environment file and state directory. It does not apply the unit's other restrictions,
# and restarts nothing. A unit has failed if its exit code is one of RestartPreventExitStatus.
set -eu
verb=$1
shift
[ "${1:-}" != --quiet ] || shift

field() { sed -n "s/^$1=//p" "/etc/systemd/system/$unit.service"; }
is_active() { [ -f "/run/$unit.pid" ] && kill -0 "$(cat "/run/$unit.pid")" 2>/dev/null; }

start() {
  user=$(field User)
  state=$(field StateDirectory)
  [ -z "$state" ] || install -d -o "$user" -g "$user" -m "$(field StateDirectoryMode)" "/var/lib/$state"
  file=$(field EnvironmentFile)
  rm -f "/run/$unit.pid" "/run/$unit.code"
  eval "set -- $(field ExecStart | sed 's/[$][$]/$/g')"
  # shellcheck disable=SC2016,SC2046 # the inner shell expands its variables, and the fields are lists of words
  setsid sh -c '"$@" & echo $! >"$0.pid"; wait $!; echo $? >"$0.code"' "/run/$unit" setpriv --reuid "$user" --regid "$user" --groups "$(field SupplementaryGroups | grep . || echo "$user")" --no-new-privs \
    env -i -C / PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin $(field Environment) \
    AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null \
    $([ -z "$file" ] || grep -v '^#' "$file") "$@" \
    >>"/var/log/$unit.log" 2>&1 </dev/null &
  until [ -s "/run/$unit.pid" ]; do sleep 0.1; done
}

stop() {
  kill "$(cat "/run/$unit.pid")"
  while is_active; do sleep 0.1; done
}

case "$verb" in
show) unit=$4 && if is_active; then cat "/run/$unit.pid"; else echo 0; fi && exit ;;
daemon-reload) exit ;;
enable) exec /usr/bin/systemctl --root=/ enable --quiet "$@" ;;
esac
for unit in "$@"; do
  case "$verb" in
  is-active) is_active ;;
  is-failed) [ -s "/run/$unit.code" ] && field RestartPreventExitStatus | grep -qw "$(cat "/run/$unit.code")" || exit 1 ;;
  start) is_active || start ;;
  stop) if is_active; then stop; fi ;;
  restart) if is_active; then stop; fi && start ;;
  reload-or-restart) if is_active; then MAINPID=$(cat "/run/$unit.pid") sh -c "$(field ExecReload)"; else start; fi ;;
  *) echo "systemctl: $verb is not supported" >&2 && exit 1 ;;
  esac
done

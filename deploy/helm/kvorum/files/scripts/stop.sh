#!/bin/sh
# A node's preStop hook: stop.sh WAIT DRAIN. A hook can only delay the stop, so the drain follows even if the
# check has not passed. --undrain ends the drain at the next start.

# Files follow an upgrade or a renewal, but a pod's variables do not. Below three nodes, no check can pass.
[ "$(cat /etc/kvorum/settings/KVORUM_BOOTSTRAP_EXPECT)" -ge 3 ] || exit 0
KVORUM_TOKEN=$(cat /etc/kvorum/auth/admin-token)
export KVORUM_TOKEN
code=0
kvorum nodes can-stop "$KVORUM_NAME" --within "$1" || code=$?
kvorum nodes drain "$KVORUM_NAME" --for "$2" --timeout 20s || code=$?
# The pause lets the Service stop sending requests.
sleep 3
exit $code

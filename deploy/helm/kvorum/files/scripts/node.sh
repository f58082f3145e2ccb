#!/bin/sh
# Starts `kvorum` with the zone that zone.mjs has stored, unless KVORUM_LABELS names one.
zone=$(cat /var/lib/kvorum/zone 2>/dev/null)
case ",$KVORUM_LABELS" in
  *,zone=*) ;;
  *) [ -z "$zone" ] || export KVORUM_LABELS="${KVORUM_LABELS:+$KVORUM_LABELS,}zone=$zone" ;;
esac
# nats.sh puts the same labels into each server's name.
export KVORUM_NATS_PREFER="${KVORUM_NATS_PREFER-host=$NODE_NAME${zone:+,zone=$zone}}"
exec kvorum "$@"

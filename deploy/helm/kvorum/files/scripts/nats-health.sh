#!/bin/bash
# The probe of a NATS server. The kubelet cannot call the monitor itself, because that listens only on loopback.
set -e
exec 3<>/dev/tcp/127.0.0.1/8222
printf 'GET /healthz HTTP/1.0\r\n\r\n' >&3
read -r _ status _ <&3
[ "$status" = 200 ]

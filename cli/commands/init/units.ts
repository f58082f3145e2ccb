/** The systemd units of a host. @module */
import { addressText } from "#node/config";
import type { Host } from "./hosts.ts";

const common = `ExecReload=kill -HUP $MAINPID
Restart=always
RestartSec=2
LimitNOFILE=65536
NoNewPrivileges=yes
PrivateTmp=yes
ProtectHome=yes
ProtectSystem=strict

[Install]
WantedBy=multi-user.target
`;

export function nodeUnit({ nodes }: Host): string {
  return `[Unit]
Description=Kvorum node
Wants=network-online.target kvorum-nats.service
# At shutdown, the node transfers its leaderships before NATS stops.
After=network-online.target kvorum-nats.service
StartLimitIntervalSec=0

[Service]
User=kvorum
StateDirectory=kvorum
StateDirectoryMode=0700
Environment=GLIBC_TUNABLES=glibc.malloc.hugetlb=1
ExecStart=/usr/local/bin/kvorum ${nodes > 1 ? "host" : "node"} --config /etc/kvorum/kvorum.json
KillMode=mixed
TimeoutStopSec=30
${common}`;
}

export function natsUnit({ host }: Host): string {
  return `[Unit]
Description=NATS server for Kvorum
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
User=kvorum-nats
# The group may read the host's key.
SupplementaryGroups=kvorum
# By default the server would advertise an address that its certificate does not name.
ExecStart=nats-server -c /etc/kvorum/nats-server.conf --cluster_advertise ${addressText({ host, port: 6222 })}
${common}`;
}

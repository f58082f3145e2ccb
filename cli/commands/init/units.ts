/** The systemd units of a host. @module */
import { addressText } from "#node/config";
import type { Backup } from "./backup.ts";
import type { Host } from "./hosts.ts";

const common = `Restart=always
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
ExecReload=kill -HUP $MAINPID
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
ExecReload=kill -HUP $MAINPID
${common}`;
}

/** The unit has no `ExecReload`, because SIGHUP stops the follower. */
export function backupUnit({ destination, isS3, keep }: Backup): string {
  const flags = `--follow${keep === undefined ? "" : ` --keep ${keep}`} --metrics 127.0.0.1:7490`;
  return `[Unit]
Description=Continuous backup of Kvorum
Wants=network-online.target
# At shutdown, the follower stores the last writes before this host's node stops.
After=network-online.target kvorum.service
${isS3 ? "" : `RequiresMountsFor=${destination}\n`}StartLimitIntervalSec=0

[Service]
User=kvorum-backup
${isS3 ? "EnvironmentFile=/etc/kvorum/backup.env" : `ReadWritePaths=${destination}`}
ExecStart=/usr/local/bin/kvorum backup ${destination} ${flags} --config /etc/kvorum/backup.json
UMask=0077
CapabilityBoundingSet=
LockPersonality=yes
PrivateDevices=yes
ProtectControlGroups=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK AF_UNIX
RestrictNamespaces=yes
RestrictSUIDSGID=yes
${common}`;
}

/**
 * The systemd units of a host.
 * @module
 */
import { addressText } from "#node/config";
import { exitCodes } from "../exit-codes.ts";
import type { Host } from "./hosts.ts";

/** An archiver or a replayer. Its place and its flags are safe to use unquoted in a unit. */
export interface ArchiveService extends Place {
  /** Names its unit, user, token and files. */
  readonly name: "backup" | "standby";
  readonly role: "backup" | "read" | "admin";
  /** The value of `--keep`; undefined prunes nothing. */
  readonly keep?: string | undefined;
  /** Further keys of its configuration file. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** The text of the file of encryption keys. */
  readonly keys: string | undefined;
}

export interface Place {
  /** The host that runs the service. */
  readonly host: string;
  /** Of the archive. */
  readonly location: string;
  readonly isS3: boolean;
}

/** EX_CONFIG of sysexits.h. */
const permanentExitCode = 78;

/** A wait without a limit would keep the whole cluster down after a power failure that also stops NTP. */
const clockWaitUptimeSecondsMax = 120;

/** time-sync.target is reached at once, unless the administrator has enabled a service that delays it. */
const waitForClock = `while [ "$$(cut -d . -f 1 /proc/uptime)" -lt ${clockWaitUptimeSecondsMax} ] && timedatectl show | grep -qx NTPSynchronized=no; do sleep 1; done`;

const failOnPermanentError = `# The unit fails after an error that a restart would repeat, and restarts without a limit after any other.
Environment=KVORUM_PERMANENT_EXIT_CODE=${permanentExitCode}
RestartPreventExitStatus=${exitCodes.usage} ${permanentExitCode}`;

const common = `RestartSec=2
LimitNOFILE=65536
NoNewPrivileges=yes
PrivateTmp=yes
ProtectHome=yes
ProtectSystem=strict

[Install]
WantedBy=multi-user.target
`;

/** `kvorum host` configures each node's allocator by its budget, which these variables would override. */
const allocatorOfSingleNode = `Environment=MALLOC_ARENA_MAX=2
Environment=GLIBC_TUNABLES=glibc.malloc.hugetlb=1
`;

export function nodeUnit({ nodes }: Host): string {
  const isSupervised = nodes > 1;
  return `[Unit]
Description=Kvorum node
Wants=network-online.target time-sync.target kvorum-nats.service
# At shutdown, the node transfers its leaderships before NATS stops.
After=network-online.target time-sync.target kvorum-nats.service
StartLimitIntervalSec=0

[Service]
User=kvorum
StateDirectory=kvorum
StateDirectoryMode=0700
${isSupervised ? "" : allocatorOfSingleNode}# Revisions and expiries follow the clock. Wait until it is synchronised, or until ${clockWaitUptimeSecondsMax} s after the boot.
ExecStartPre=sh -c '${waitForClock}'
TimeoutStartSec=${clockWaitUptimeSecondsMax + 60}
ExecStart=/usr/local/bin/kvorum ${isSupervised ? "host" : "node"} --config /etc/kvorum/kvorum.json
KillMode=mixed
TimeoutStopSec=30
ExecReload=kill -HUP $MAINPID
${failOnPermanentError}
Restart=always
${common}`;
}

export function natsUnit({ host }: Host): string {
  const server = "nats-server -c /etc/kvorum/nats-server.conf";
  const address = addressText({ host, port: 6222 });
  return `[Unit]
Description=NATS server for Kvorum
Wants=network-online.target time-sync.target
After=network-online.target time-sync.target
StartLimitIntervalSec=0

[Service]
User=kvorum-nats
# The group may read the host's key.
SupplementaryGroups=kvorum
# The server exits with 1 after any error, so a check comes first: only a bad configuration fails the unit.
# By default the server would advertise an address that its certificate does not name.
ExecStart=sh -c '${server} -t; [ $$? != 1 ] || exit ${permanentExitCode}; exec ${server} --cluster_advertise "${address}"'
ExecReload=kill -HUP $MAINPID
RestartPreventExitStatus=${permanentExitCode}
Restart=always
${common}`;
}

/**
 * The unit has no `ExecReload`, because SIGHUP stops the service. It starts after the node, and so after the
 * node's wait for the clock.
 */
export function archiveServiceUnit({ name, location, isS3, keep }: ArchiveService): string {
  const isBackup = name === "backup";
  const command = isBackup
    ? `backup ${location} --follow${keep === undefined ? "" : ` --keep ${keep}`} --metrics 127.0.0.1:7490`
    : `restore ${location} --follow`;
  // All other paths are read-only.
  const directory = isBackup ? `ReadWritePaths=${location}\n` : "";
  return `[Unit]
Description=${isBackup ? "Continuous backup of Kvorum" : "Follower of a Kvorum standby"}
Wants=network-online.target time-sync.target
# At shutdown, the follower finishes its work before this host's node stops.
After=network-online.target time-sync.target kvorum.service
${isS3 ? "" : `RequiresMountsFor=${location}\n`}StartLimitIntervalSec=0

[Service]
User=kvorum-${name}
${isS3 ? `EnvironmentFile=/etc/kvorum/${name}.env\n` : directory}ExecStart=/usr/local/bin/kvorum ${command} --config /etc/kvorum/${name}.json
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
${failOnPermanentError}
${isBackup ? "Restart=always" : "# The follower exits with 0 after a promotion.\nRestart=on-failure"}
${common}`;
}

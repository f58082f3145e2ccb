/** Probes for the capabilities that the parts need. A probe leaves nothing behind. @module */
import type { Probe } from "./needs.ts";

const shell = (lack: string, script: string): Probe => ({ kind: "probe", lack, argv: ["sh", "-ec", script] });

/** Mounts inside a mount namespace, which ends with the probe. */
const mounting = (lack: string, script: string): Probe =>
  shell(lack, `cd "$TMPDIR"; unshare --mount sh -ec '${script}'`);

export const linux: Probe = shell("needs Linux", 'test "$(uname)" = Linux');

export const networkNamespaces: Probe = shell(
  "cannot create network namespaces",
  "unshare --mount --net ip link add one type veth peer name two",
);

export const loopVolumes: Probe = mounting(
  "cannot mount XFS on a loop device",
  "truncate --size=1G image; mkfs.xfs -q image; mkdir volume; mount -o loop image volume",
);

export const machines: Probe = mounting(
  "cannot create namespaces, or an overlay file system in TMPDIR",
  "unshare --uts --pid --net --fork true; mkdir upper work merged; " +
    "mount -t overlay overlay -o lowerdir=/usr,upperdir=upper,workdir=work merged",
);

export const tapDevices: Probe = shell("cannot create TAP devices", "test -c /dev/net/tun");

/** The hosts and containers of the deployment checks see this machine's `/usr`. */
export const debianWithNode: Probe = shell(
  "needs Debian, with Node and npm in /usr",
  "PATH=/usr/local/bin:/usr/bin; command -v apt-get; command -v node; command -v npm",
);

/** The cache is empty, because npm falls back to its cache when the network is down. */
export const npmRegistry: Probe = shell(
  "cannot reach the npm registry",
  'npm view reflect-metadata name --cache "$TMPDIR" --fetch-retries=0 --fetch-timeout=30000',
);

/** Node resolves a package that is missing from a project in the folders above it. */
export const isolatedFolder: Probe = shell(
  "TMPDIR is below a node_modules folder or a package.json",
  'cd "$TMPDIR"; while [ "$PWD" != / ]; do cd ..; test ! -e node_modules; test ! -e package.json; done',
);

export const repository: Probe = shell("needs git and a repository", "git rev-parse HEAD");

export const hasCommit = (commit: string): Probe => ({
  kind: "probe",
  lack: `this clone lacks ${commit}: run git fetch --unshallow`,
  argv: ["git", "cat-file", "-e", `${commit}^{commit}`],
});

/** The third-party programs that the parts need, and the packages that hold them. @module */
import type { Need, Program } from "./needs.ts";

const apt = (name: string, from = name): Program => ({ name, source: "apt", package: from });
const conda = (name: string, from = name): Program => ({ name, source: "conda", package: from });
const need = (...programs: readonly Program[]): Need => ({ kind: "programs", programs });

/** Debian's modules belong to its own interpreter, which may not be first on the PATH. */
const pythonModule = (name: string): Program => ({
  ...apt(`the Python module ${name}`, `python3-${name}`),
  check: `python3 -c 'import ${name}' || /usr/bin/python3 -c 'import ${name}'`,
});

export const natsServer: Need = need({
  ...apt("nats-server"),
  // The folders that the product searches besides the PATH.
  check:
    "PATH=$PATH:/usr/sbin:/usr/local/sbin:/usr/local/bin:/opt/homebrew/bin:.cache/bin; command -v nats-server",
});

export const browser: Need = need({
  ...apt("chromium"),
  check:
    'test -x "$KVORUM_TEST_CHROMIUM" || command -v chromium || command -v chromium-browser || command -v google-chrome',
});

export const s3Server: Need = need(conda("weed", "seaweedfs"));
export const age: Need = need(apt("age"), apt("age-keygen", "age"));
export const iproute: Need = need(apt("ip", "iproute2"));
export const xfsTools: Need = need(apt("mkfs.xfs", "xfsprogs"), apt("xfs_io", "xfsprogs"));
export const compiler: Need = need(apt("cc", "gcc"), {
  ...apt("the C headers", "libc6-dev"),
  check: "echo '#include <dlfcn.h>' | cc -E -o /dev/null -",
});

export const clientPrograms: Need = need(
  conda("consul"),
  conda("tofu", "opentofu"),
  pythonModule("redis"),
  { ...apt("django-redis", "python3-django-redis"), check: "/usr/bin/python3 -c 'import django_redis'" },
  pythonModule("consul"),
  apt("patroni"),
  { ...apt("PostgreSQL", "postgresql"), check: "ls /usr/lib/postgresql/*/bin/initdb" },
);

export const importSources: Need = need(
  conda("consul"),
  conda("etcd"),
  conda("etcdctl", "etcd"),
  conda("redis-server"),
  apt("openssl"),
);

const deployFromApt = {
  curl: "curl",
  git: "git",
  ip: "iproute2",
  "nats-server": "nats-server",
  nsenter: "util-linux",
  promtool: "prometheus",
  setpriv: "util-linux",
  ssh: "openssh-client",
  "ssh-keygen": "openssh-client",
  sshd: "openssh-server",
  sudo: "sudo",
  "systemd-analyze": "systemd",
  unshare: "util-linux",
} as const;

const deployFromConda = {
  "docker-compose": "docker-compose",
  etcd: "etcd",
  helm: "kubernetes-helm",
  "kube-apiserver": "kubernetes-server",
  "kube-controller-manager": "kubernetes-server",
  shellcheck: "shellcheck",
} as const;

/** The checks of `test/deploy/` can require only these, so the compiler keeps the lists complete. */
export type DeployProgram = keyof typeof deployFromApt | keyof typeof deployFromConda;

export const deployPrograms: Need = need(
  ...Object.entries(deployFromApt).map(([name, from]) => apt(name, from)),
  ...Object.entries(deployFromConda).map(([name, from]) => conda(name, from)),
);

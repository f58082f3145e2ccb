image:
  # Required. No image is published: build deploy/Dockerfile, and push it to your registry.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of nodes. Below 3, a new cluster has one replica of each key. A lower number decommissions the last nodes
# and deletes their emptied volumes. A cluster of three or more cannot go below 3.
replicaCount: 3
# Whether a cluster with one replica of each key gets three, once it has three nodes. This happens once.
raiseReplicas: true
# Permits a change of `tls.enabled`, the authority or the NATS token, a scale-down to fewer than three zones, and an
# upgrade of a cluster that is older than the previous release.
acceptDowntime: false
# Whether the API server itself rejects an unprepared scale-down. It needs Kubernetes 1.30 and the right to create a
# ValidatingAdmissionPolicy. `auto` adds it only under `helm template`, whose output may be applied without hooks.
admissionPolicy: auto
# The keyspace `default` of a new cluster is a range keyspace of one shard, which splits as it grows. If one of these
# two is set, the other has the value shown. An existing cluster ignores both.
# partition: hash
# shards: 16
# How long the keyspace `default` of a new cluster keeps old versions of keys: 1s to 365d, or off. Its new keyspaces
# inherit that. An existing cluster ignores it; use `kvorum keyspaces set default --history`.
# history: 24h
# Whether a new cluster rejects its clients until `kvorum rebuild` or `kvorum open`. An existing cluster ignores it.
startClosed: false
clusterDomain: cluster.local

# Further flags of `kvorum node`, as variables: [{ name: KVORUM_LOG_LEVEL, value: debug }]
extraEnv: []
# Further volumes of the nodes' pods, and their mounts.
extraVolumes: []
extraVolumeMounts: []
# Listens on IPv6 as well, and gives the clients' Service both families if the cluster has them.
ipv6: false
# Further names or IP addresses by which clients call the cluster, such as that of an Ingress.
hosts: []

resources:
  requests: { cpu: "1", memory: 2Gi }
  # A node sizes its caches by this limit.
  limits: { memory: 2Gi }

persistence:
  # To grow the volumes, follow docs/guides/containers.md.
  size: 50Gi
  # Default: the cluster's default class. It cannot change.
  storageClass: ""

# `required` keeps two pods of a kind off one Kubernetes node. `preferred` lets a small test cluster start.
antiAffinity: required
# `required` starts a pod only where the zones stay even. Every machine then needs topology.kubernetes.io/zone.
zoneSpread: preferred
priorityClassName: ""
# The user and group of all pods. `auto` leaves the choice to the platform, as OpenShift requires.
runAsUser: 1000
runAsGroup: 1000
nodeSelector: {}
tolerations: []
podAnnotations: {}

# How long a stopped pod may stay away before its replicas are rebuilt on other nodes.
drainFor: 10m
# How long a stopping pod waits until every shard has a quorum without it. It then stops in any case.
safeToStopWaitSeconds: 120

service:
  type: ClusterIP
  # `true` also sends requests to pods that are starting, catching up or stopping.
  publishNotReadyAddresses: false
  annotations: {}

networkPolicy:
  # Admits only this release's pods to NATS, and the peers below to the rest.
  enabled: false
  # The peers that may call the nodes and scrape the backup, as in a NetworkPolicy's `from`. Default: all.
  clients: []
  # Further ports of the nodes for those peers, such as that of KVORUM_REDIS.
  extraPorts: []
  # Further peers that may connect to NATS, such as routers.
  natsClients: []

auth:
  # A Secret with the keys `tokens` (a token file), `admin-token` and `read-token` (two of its tokens), and `nats-token`
  # (letters and digits only). Default: the chart generates one, and keeps it across upgrades.
  existingSecret: ""
  # Whether the generated tokens have names, which key history records. Default: yes after an install; an upgrade changes
  # nothing.
  # namedTokens: true
  # Whether the ServiceMonitor uses `metrics-token`, which reads no data, in the place of `read-token`. Default: yes if the
  # Secret has it. The chart generates it unless `namedTokens` is false.
  # metricsToken: true
  # Whether the backup uses `backup-token`, which can save the stored tokens, in the place of `read-token`. Default: yes if
  # the Secret has it. The chart generates it. `false` leaves the stored tokens out of the archive.
  # backupToken: true

tls:
  # Encrypts HTTP and NATS. With `auto`, a new release has TLS, and a running one keeps what it has. `helm template` cannot
  # look that up, and needs true or false.
  enabled: auto
  # A Secret with `tls.crt`, `tls.key` and `ca.crt`. Default: the chart generates one for 825 days, and renews it at the
  # first upgrade after a year.
  existingSecret: ""

nats:
  replicaCount: 3
  resources:
    requests: { cpu: 250m, memory: 128Mi }
    limits: { memory: 1Gi }

# The pod that restarts the others, and the Job that prepares a change.
controller:
  resources:
    requests: { cpu: 20m, memory: 64Mi }
    limits: { memory: 256Mi }

backup:
  # Runs `kvorum backup --follow` to s3://bucket/path, or to a directory on `existingClaim`, such as /backup/archive.
  destination: ""
  # How far back a restore can go, or forever.
  keep: 14d
  # The role of its token: `backup`, which changes nothing and which `read` also selects, or `admin`.
  role: backup
  # For S3: a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. It may have other AWS_ variables.
  existingSecret: ""
  # For S3, in place of that Secret: an existing service account that has a role for the bucket, or `default` for the
  # role of the machine.
  serviceAccountName: ""
  s3:
    # One of these two is required, here or as a variable: AWS's region, or the URL of another store.
    region: ""
    endpoint: ""
    # `path` or `virtual`. Default: path.
    addressing: ""
    # Server-side encryption: AES256, aws:kms or aws:kms:dsse, and the KMS key.
    sse: ""
    sseKmsKeyId: ""
    # A ConfigMap whose `ca.crt` has the authorities of the store's certificate.
    caConfigMap: ""
  # A Secret whose `backup.key` is a file of age-keygen. It encrypts the archive. Keep a copy outside this cluster.
  encryptionSecret: ""
  # For a directory: the PersistentVolumeClaim to mount at /backup.
  existingClaim: ""
  # Further flags of `kvorum backup`, as variables: [{ name: KVORUM_INTERVAL, value: 2s }]
  extraEnv: []
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 1Gi }

standby:
  # Runs `kvorum restore --follow` from another cluster's archive, which makes this empty cluster its standby.
  source: ""
  # Whether the standby also follows the primary's settings and stored tokens.
  withConfiguration: false
  # The id that the pod's log prints if the standby must discard its data and load the archive again.
  reload: ""
  # The rest is as in `backup`.
  existingSecret: ""
  serviceAccountName: ""
  s3: { region: "", endpoint: "", addressing: "", caConfigMap: "" }
  encryptionSecret: ""
  existingClaim: ""
  extraEnv: []
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 1Gi }

# Both need the Prometheus Operator. `labels` must match the selectors of your Prometheus.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

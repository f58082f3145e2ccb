image:
  # Required. No image is published: build deploy/Dockerfile, and push it to your registry.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of nodes. Below 3, a new cluster has one replica of each key. Decommission a node before you lower it.
replicaCount: 3
# The number of shards of a new cluster.
shards: 16
# How long the keyspace `default` of a new cluster keeps old versions of keys: 1s to 365d, or off. An existing cluster
# ignores it; use `kvorum keyspaces set default --history`.
history: 24h
clusterDomain: cluster.local

# Further flags of `kvorum node`, as variables: [{ name: KVORUM_LOG_LEVEL, value: debug }]
extraEnv: []
# Further names or IPv4 addresses by which clients call the cluster, such as that of an Ingress.
hosts: []

resources:
  requests: { cpu: "1", memory: 2Gi }
  # A node sizes its caches by this limit.
  limits: { memory: 2Gi }

persistence:
  size: 50Gi
  # Default: the cluster's default class.
  storageClass: ""

# `required` keeps two pods of a kind off one Kubernetes node. `preferred` lets a small test cluster start.
antiAffinity: required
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

auth:
  # A Secret with the keys `tokens` (a token file), `admin-token` and `read-token` (two of its tokens), and `nats-token`
  # (letters and digits only). Default: the chart generates one, and keeps it across upgrades.
  existingSecret: ""
  # Whether the generated tokens have names, which key history records. Default: yes after an install; an upgrade changes
  # nothing. An image that supports only cluster version 5 cannot start with names.
  # namedTokens: true

tls:
  # Encrypts HTTP and NATS.
  enabled: false
  # A Secret with `tls.crt`, `tls.key` and `ca.crt`. Default: the chart generates one, and keeps it across upgrades.
  existingSecret: ""

nats:
  replicaCount: 3
  resources:
    requests: { cpu: 250m, memory: 128Mi }
    limits: { memory: 1Gi }

backup:
  # Runs `kvorum backup --follow` to s3://bucket/path, or to a directory on `existingClaim`, such as /backup/archive.
  destination: ""
  # How far back a restore can go, or forever.
  keep: 14d
  # For S3: a Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL.
  existingSecret: ""
  # For a directory: the PersistentVolumeClaim to mount at /backup.
  existingClaim: ""
  # Further flags of `kvorum backup`, as variables: [{ name: KVORUM_INTERVAL, value: 2s }]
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

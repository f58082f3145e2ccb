{{/* The prefix of all names. It leaves room for suffixes, and is also the name of the Kvorum cluster. */}}
{{- define "kvorum.name" -}}
{{- $name := contains "kvorum" .Release.Name | ternary .Release.Name (printf "%s-kvorum" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,45}$" $name) -}}
{{- fail (printf "%s must start with a letter, and have at most 46 characters from [a-z0-9-]: choose another release name" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "kvorum.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "kvorum.image" -}}
{{- $repository := required "set image.repository: build deploy/Dockerfile, and push it to your registry" .Values.image.repository -}}
image: {{ printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end -}}

{{/*
"true" unless the chart is rendered without a cluster, as by `helm template`. A lookup then finds nothing, not even an
empty list.
*/}}
{{- define "kvorum.isOnline" -}}
{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end }}
{{- end -}}

{{/* The nodes' StatefulSet as it is in the cluster, as JSON. */}}
{{- define "kvorum.live" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvorum.name" .) | toJson }}
{{- end -}}

{{/*
"true" if the release has TLS. Without a value, a new release has it, and a running one keeps what it has, because a
change would cut off its clients and part its pods. The NATS servers' StatefulSet shows that while the nodes' is deleted
to grow the volumes. The first call stores the result in the values, to save lookups.
*/}}
{{- define "kvorum.hasTls" -}}
{{- if not (hasKey .Values "_hasTls") -}}
{{- $hasTls := dig "tls" "enabled" "auto" .Values.AsMap -}}
{{- if not (kindIs "bool" $hasTls) -}}
{{- $nats := printf "%s-nats" (include "kvorum.name" .) -}}
{{- $live := include "kvorum.live" . | fromJson | default (lookup "apps/v1" "StatefulSet" .Release.Namespace $nats) -}}
{{- if and (not $live) (or .Release.IsUpgrade (not (include "kvorum.isOnline" .))) -}}
{{- fail "tls.enabled: the chart cannot look up whether this release runs with TLS: set it to true for a new release, and to false for a running one without TLS" -}}
{{- end -}}
{{- $hasTls = not $live -}}
{{- range dig "spec" "template" "spec" "volumes" list $live }}{{ $hasTls = or $hasTls (eq .name "tls") }}{{ end -}}
{{- end -}}
{{- $_ := set .Values "_hasTls" $hasTls -}}
{{- end -}}
{{- if .Values._hasTls }}true{{ end -}}
{{- end -}}

{{/* One more than the highest ordinal that has a volume. */}}
{{- define "kvorum.volumeCount" -}}
{{- $count := 0 -}}
{{- $prefix := printf "data-%s-" (include "kvorum.name" .) -}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items -}}
{{- if and (regexMatch (printf "^%s[0-9]+$" $prefix) .metadata.name) (eq (dig "status" "phase" "" .) "Bound") (not .metadata.deletionTimestamp) -}}
{{- $count = trimPrefix $prefix .metadata.name | add1 | max $count -}}
{{- end -}}
{{- end -}}
{{- $count -}}
{{- end -}}

{{/* Takes a list of variables. Returns, as JSON, those by which a node finds its data; "" if it is the chart's. */}}
{{- define "kvorum.identity" -}}
{{- $identity := dict "KVORUM_DATA" "" "KVORUM_NAME" "" "KVORUM_CLUSTER" "" -}}
{{- range . -}}
{{- if hasKey $identity .name }}{{ $_ := set $identity .name (.value | default "") }}{{ end -}}
{{- end -}}
{{- toJson $identity -}}
{{- end -}}

{{- define "kvorum.wantedIdentity" -}}
{{ include "kvorum.identity" (prepend (.Values.extraEnv | default list) (dict "name" "KVORUM_CLUSTER" "value" (include "kvorum.name" .))) }}
{{- end -}}

{{/* Lets the controller see that the StatefulSets have its values. Scaling leaves it unchanged. */}}
{{- define "kvorum.checksum" -}}
{{ list (omit .Values.AsMap "replicaCount" "acceptDowntime" "_secrets" "_hasTls") .Chart.Version (.Files.Glob "files/scripts/*").AsConfig | toJson | sha256sum }}
{{- end -}}

{{/* The cluster version of the previous release. An older cluster cannot be upgraded pod by pod. */}}
{{- define "kvorum.previousVersion" -}}
11
{{- end -}}

{{- define "kvorum.anyAddress" -}}
{{ if .Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}
{{- end -}}

{{/* The service account's token, as a volume, so that only the containers that need it have it. */}}
{{- define "kvorum.accountVolume" -}}
- name: account
  projected:
    sources:
      - serviceAccountToken: { path: token }
      - configMap: { name: kube-root-ca.crt, items: [{ key: ca.crt, path: ca.crt }] }
{{- end -}}

{{/* The next three take (list ROOT COMPONENT). */}}
{{- define "kvorum.selector" -}}
app.kubernetes.io/name: kvorum
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "kvorum.labels" -}}
{{ include "kvorum.selector" . }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
helm.sh/chart: {{ (first .).Chart.Name }}-{{ (first .).Chart.Version }}
{{- end -}}

{{- define "kvorum.podSettings" -}}
{{- $values := (first .).Values -}}
automountServiceAccountToken: false
# Service links would define variables that start with KVORUM_.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- $user := dig "runAsUser" 1000 $values.AsMap }}
  {{- $group := dig "runAsGroup" 1000 $values.AsMap }}
  {{- if ne (toString $user) "auto" }}
  runAsUser: {{ int64 $user }}
  {{- end }}
  {{- if ne (toString $group) "auto" }}
  runAsGroup: {{ int64 $group }}
  fsGroup: {{ int64 $group }}
  {{- end }}
  # Makes all files writable for the group at each start, so that the user can change.
  fsGroupChangePolicy: Always
  seccompProfile: { type: RuntimeDefault }
{{- with $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
imagePullSecrets: {{ toJson $values.imagePullSecrets }}
nodeSelector: {{ toJson $values.nodeSelector }}
tolerations: {{ toJson $values.tolerations }}
affinity:
  {{- with get (dict "node" "nats" "nats" "node") (last .) }}
  # A node with a NATS server on its own machine depends on no other machine.
  podAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 20
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "kvorum.selector" (list (first $) .) | nindent 14 }}
  {{- end }}
  podAntiAffinity:
    {{- if eq $values.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "kvorum.selector" . | nindent 12 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "kvorum.selector" . | nindent 14 }}
    {{- end }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: {{ eq ($values.zoneSpread | default "") "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
    labelSelector:
      matchLabels: {{- include "kvorum.selector" . | nindent 8 }}
{{- end -}}

{{- define "kvorum.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end -}}

{{- define "kvorum.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "kvorum.name" .)) }}
{{- end -}}

{{- define "kvorum.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "kvorum.name" .)) }}
{{- end -}}

{{/* Takes a duration of whole numbers, such as 90s or 1h30m. Returns its seconds, or 0 for other text. */}}
{{- define "kvorum.seconds" -}}
{{- $units := dict "w" 604800 "d" 86400 "h" 3600 "m" 60 "s" 1 -}}
{{- $seconds := 0 -}}
{{- if regexMatch "^([0-9]{1,8}w)?([0-9]{1,8}d)?([0-9]{1,8}h)?([0-9]{1,8}m)?([0-9]{1,8}s)?$" . -}}
{{- range regexFindAll "[0-9]+[a-z]" . -1 -}}
{{- $seconds = mul (regexFind "[0-9]+" . | atoi) (get $units (trunc -1 .)) | add $seconds -}}
{{- end -}}
{{- end -}}
{{- $seconds -}}
{{- end -}}

{{/*
The value of --history; empty for the node's default. YAML reads a bare `off` as false. The bounds are checked here,
because a node with a bad value would not start.
*/}}
{{- define "kvorum.history" -}}
{{- $text := .Values.history | default "off" | toString -}}
{{- if not (hasKey .Values "history") -}}
{{- else if has $text (list "off" "0") -}}
off
{{- else -}}
{{- $seconds := include "kvorum.seconds" $text | int -}}
{{- if or (eq $seconds 0) (gt $seconds 31536000) -}}
{{- fail (printf "history: expected a duration from 1s to 365d, such as 24h, or off, got %q" $text) -}}
{{- end -}}
{{- $text -}}
{{- end -}}
{{- end -}}

{{/* The names by which clients call the cluster, separated by commas. */}}
{{- define "kvorum.hosts" -}}
{{- $name := include "kvorum.name" . -}}
{{- $short := printf "%s.%s" $name .Release.Namespace -}}
{{- concat (list $name $short (printf "%s.svc" $short) (printf "%s.%s" $name (include "kvorum.domain" .))) .Values.hosts | join "," -}}
{{- end -}}

{{/* The DNS names of the NATS pods, separated by commas. */}}
{{- define "kvorum.natsHosts" -}}
{{- $name := include "kvorum.name" . -}}
{{- range $i := until (int .Values.nats.replicaCount) -}}
{{ if $i }},{{ end }}{{ $name }}-nats-{{ $i }}.{{ $name }}-nats.{{ include "kvorum.domain" $ }}
{{- end -}}
{{- end -}}

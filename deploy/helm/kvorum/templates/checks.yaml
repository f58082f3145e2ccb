{{- /* Rejects values that would lose a quorum or data, before anything changes. This file renders no object. */}}

{{- /* A quantity in bytes. */}}
{{- define "kvorum.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 "m" 0.001 -}}
{{- $number := regexFind "^[0-9.]+([eE][0-9]+)?" . -}}
{{- if not (and $number (hasKey $units (trimPrefix $number .))) }}{{ fail (printf "persistence.size: expected a size such as 50Gi, got %q" .) }}{{ end -}}
{{- mulf $number (get $units (trimPrefix $number .)) | int64 -}}
{{- end -}}

{{- $name := include "kvorum.name" . }}
{{- $count := int .Values.replicaCount }}
{{- $size := include "kvorum.bytes" .Values.persistence.size | int64 }}
{{- $identity := include "kvorum.wantedIdentity" . | fromJson }}
{{- if and $identity.KVORUM_DATA (not (hasPrefix "/var/lib/kvorum/" (printf "%s/" (clean $identity.KVORUM_DATA)))) }}
{{- fail "extraEnv: KVORUM_DATA must be under /var/lib/kvorum, or a restart would lose the data" }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- if has .name (list "data" "tmp" "auth" "tls" "scripts" "settings" "account") }}
{{- fail (printf "extraVolumes: the chart uses the name %s" .name) }}
{{- end }}
{{- end }}
{{- range .Values.extraVolumeMounts }}
{{- if hasPrefix "/var/lib/kvorum/" (printf "%s/" (clean (printf "/%s" .mountPath))) }}
{{- fail (printf "extraVolumeMounts: %s would hide the node's data" .mountPath) }}
{{- end }}
{{- end }}

{{- $live := include "kvorum.live" . | fromJson }}
{{- $liveCount := dig "spec" "replicas" 0 $live | int }}
{{- $volumeCount := include "kvorum.volumeCount" . | int }}
{{- if and (eq $liveCount 0) (gt $volumeCount $count) }}
{{- fail (printf "replicaCount: the volumes of %d nodes exist: start with replicaCount=%d, and lower it afterwards" $volumeCount $volumeCount) }}
{{- end }}

{{- if $live }}
{{- $marks := $live.metadata.annotations | default dict }}
{{- /* If the controller has seen the cluster, but has not raised its replicas, the hook decides. */}}
{{- $isReplicated := or (hasKey $marks "kvorum/replicated") (not (hasKey $marks "kvorum/cluster-version")) }}
{{- if and (lt $count 3) (ge $liveCount 3) $isReplicated }}
{{- fail (printf "replicaCount: %d nodes cannot become %d, because each key has three replicas: keep at least 3, or restore a backup into a smaller cluster" $liveCount $count) }}
{{- end }}

{{- $claim := (first $live.spec.volumeClaimTemplates).spec }}
{{- if ne ($claim.storageClassName | default "") (.Values.persistence.storageClass | default "") }}
{{- fail (printf "persistence.storageClass: the volumes have the class %q, and cannot change it: restore a backup into a new release" ($claim.storageClassName | default "")) }}
{{- end }}
{{- $liveSize := $claim.resources.requests.storage }}
{{- if lt $size (include "kvorum.bytes" $liveSize | int64) }}
{{- fail (printf "persistence.size: the volumes have %s, and cannot shrink" $liveSize) }}
{{- else if gt $size (include "kvorum.bytes" $liveSize | int64) }}
{{- fail (printf "persistence.size: a StatefulSet cannot change its size of %s: grow each claim, run `kubectl -n %s delete statefulset %s --cascade=orphan`, and upgrade again" $liveSize .Release.Namespace $name) }}
{{- end }}

{{- $pod := $live.spec.template.spec }}
{{- $env := (first $pod.containers).env }}
{{- range $variable, $value := include "kvorum.identity" $env | fromJson }}
{{- if ne $value (get $identity $variable) }}
{{- fail (printf "extraEnv: %s cannot change, because the nodes would not find their data" $variable) }}
{{- end }}
{{- end }}

{{- $mounted := dict }}
{{- range $pod.volumes }}{{ if .secret }}{{ $_ := set $mounted .name .secret.secretName }}{{ end }}{{ end }}
{{- if not .Values.acceptDowntime }}
{{- $version := get $marks "kvorum/cluster-version" }}
{{- if and $version (lt (int $version) (include "kvorum.previousVersion" . | int)) }}
{{- fail (printf "cluster version %s is too old for an upgrade pod by pod: set acceptDowntime=true, and then delete all pods of nodes at once" $version) }}
{{- end }}
{{- if ne (hasKey $mounted "tls") (include "kvorum.hasTls" . | eq "true") }}
{{- fail "a change of tls.enabled stops the cluster until all pods restart: set acceptDowntime=true, and then delete all pods" }}
{{- end }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $mounted.auth).data }}
{{- $new := (include "kvorum.secrets" . | fromJson).auth | default (lookup "v1" "Secret" .Release.Namespace (include "kvorum.authSecret" .)).data }}
{{- if and $old $new (ne (get $old "nats-token") (get $new "nats-token")) }}
{{- fail (printf "auth.existingSecret: restarted nodes could not reach the others with another nats-token: copy that of %s, or set acceptDowntime=true" $mounted.auth) }}
{{- end }}
{{- if $mounted.tls }}
{{- $oldTls := (lookup "v1" "Secret" .Release.Namespace $mounted.tls).data | default dict }}
{{- $newTls := (include "kvorum.secrets" . | fromJson).tls | default (lookup "v1" "Secret" .Release.Namespace (include "kvorum.tlsSecret" .)).data }}
{{- $authorities := regexFindAll "BEGINCERTIFICATE-----[^-]+" (get $oldTls "ca.crt" | b64dec | nospace) -1 }}
{{- $isShared := or (not $authorities) (not $newTls) }}
{{- range $authorities }}{{ $isShared = or $isShared (get $newTls "ca.crt" | b64dec | nospace | contains .) }}{{ end }}
{{- if not $isShared }}
{{- fail (printf "tls.existingSecret: restarted nodes could not reach the others with another authority: put both authorities into ca.crt of %s and of %s, or set acceptDowntime=true" $mounted.tls (include "kvorum.tlsSecret" .)) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

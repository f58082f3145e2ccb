{{- define "kvorum.prepareRules" -}}
{{- $name := include "kvorum.name" . -}}
- { apiGroups: [apps], resources: [statefulsets], verbs: [get, patch], resourceNames: [{{ $name }}] }
- { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list] }
{{- end -}}

{{- /*
Runs prepare.mjs. An upgrade skips it if a lookup shows that there is nothing to prepare. A rollback runs the hooks of
the revision to which it returns, so every revision has this one. It brings its own account and scripts, because the
release's are not updated yet.
*/}}
{{- $name := printf "%s-prepare" (include "kvorum.name" .) }}
{{- $count := int .Values.replicaCount }}
{{- $isOnline := include "kvorum.isOnline" . }}
{{- $live := include "kvorum.live" . | fromJson }}
{{- $liveCount := dig "spec" "replicas" 0 $live | int }}
{{- $hasReturningVolumes := and $live (gt $count $liveCount) (gt (include "kvorum.volumeCount" . | int) $liveCount) }}
{{- $isUnfinished := dig "metadata" "annotations" "kvorum/leaving-from" "" $live }}
{{- $isNeeded := or (not $isOnline) (lt $count $liveCount) $hasReturningVolumes $isUnfinished }}
{{- $hook := dict "helm.sh/hook" (empty $isNeeded | ternary "pre-rollback" "pre-upgrade,pre-rollback") "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $early := merge (dict "helm.sh/hook-weight" "-1") $hook }}
{{- $labels := include "kvorum.labels" (list . "prepare") }}

{{- $secrets := include "kvorum.secrets" . | fromJson }}
{{- $digests := dict }}
{{- with $secrets.auth }}{{ $_ := set $digests "/etc/kvorum/auth/nats-token" (get . "nats-token" | b64dec | sha256sum) }}{{ end }}
{{- $wanted := dict "replicaCount" $count "tls" (include "kvorum.hasTls" . | eq "true") "acceptDowntime" (not (not .Values.acceptDowntime)) "digests" $digests "identity" (include "kvorum.wantedIdentity" . | fromJson) }}
{{- with $secrets.tls }}{{ $_ := set $wanted "authoritySerial" (include "kvorum.serial" (get . "ca.crt")) }}{{ end }}
{{- $pod := include "kvorum.scriptPod" (dict "root" . "component" "prepare" "scripts" $name "env" (dict "WANTED" (toJson $wanted | replace "$" "$$"))) }}
{{ include "kvorum.account" (dict "root" . "component" "prepare" "rules" (include "kvorum.prepareRules" .) "annotations" $early) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{ toJson $early }}
data: {{- (.Files.Glob "files/scripts/{api,release,prepare}.mjs").AsConfig | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # `kubectl apply` cannot change a Job's pod.
  name: {{ $name }}-{{ sha256sum $pod | trunc 8 }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{ merge (dict "helm.sh/hook-output-log-policy" "hook-failed") $hook | toJson }}
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 600
  template: {{- $pod | nindent 4 }}

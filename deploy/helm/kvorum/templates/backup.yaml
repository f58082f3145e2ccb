{{- /* An upgrade with --reuse-values does not see the defaults. */}}
{{- $values := .Values.backup | default dict }}
{{- $follower := dict "root" . "component" "backup" "field" "destination" "values" $values }}
{{- include "kvorum.checkArchive" $follower }}
{{- if $values.destination }}
{{- $env := dict "KVORUM_METRICS" (printf "%s:7490" (include "kvorum.anyAddress" .)) }}
{{- $keep := dig "keep" "14d" $values | toString }}
{{- if ne $keep "forever" }}
{{- if eq (include "kvorum.seconds" $keep) "0" }}
{{- fail (printf "backup.keep: expected a duration such as 14d, or forever, got %q" $keep) }}
{{- end }}
{{- $_ := set $env "KVORUM_KEEP" $keep }}
{{- end }}
{{- $name := printf "%s-backup" (include "kvorum.name" .) }}
{{- $backup := list . "backup" }}
{{- $args := list "backup" $values.destination "--follow" }}
{{- $token := include "kvorum.backupTokenKey" . }}
{{- if and (eq $token "read-token") (hasKey .Values.auth "backupToken") }}{{ $_ := set $env "KVORUM_WITHOUT_TOKENS" "true" }}{{ end }}
{{ include "kvorum.follower" (merge (dict "args" $args "token" $token "env" $env) $follower) }}
---
# A follower that lags is not ready, and must still be scraped.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" $backup | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kvorum.selector" $backup | nindent 4 }}
  ports:
    - { name: metrics, port: 7490, targetPort: metrics }
{{- end }}

{{- /* An upgrade with --reuse-values does not see the defaults. */}}
{{- $values := .Values.standby | default dict }}
{{- $follower := dict "root" . "component" "standby" "field" "source" "values" $values }}
{{- /* The other values may stay, so that an empty source suffices after a promotion. */}}
{{- if $values.source }}
{{- include "kvorum.checkArchive" $follower }}
{{- if .Values.startClosed }}
{{- fail "standby.source excludes startClosed, because a closed cluster cannot become a standby" }}
{{- end }}
{{- if and (hasPrefix "s3://" $values.source) (eq (trimSuffix "/" $values.source) ((.Values.backup).destination | default "" | trimSuffix "/")) }}
{{- fail "backup.destination: an archive belongs to one cluster: choose another place than standby.source" }}
{{- end }}
{{- $args := list "restore" $values.source "--follow" }}
{{- if $values.withConfiguration }}{{ $args = append $args "--with-configuration" }}{{ end }}
{{- with $values.reload }}{{ $args = concat $args (list "--reload" .) }}{{ end }}
{{ include "kvorum.follower" (merge (dict "args" $args "token" "admin-token" "env" dict "isReader" true) $follower) }}
{{- end }}

{{- /*
Helm's certificates are valid only from the present of the machine that runs Helm, and a template cannot sign one. The
revision that issues a certificate therefore has a Job, which backdates it by a day. It is no hook, because with --wait a
hook would run only after the pods are ready. The next upgrade removes the Job and its rights.
*/}}
{{- $secrets := include "kvorum.secrets" . | fromJson }}
{{- if $secrets.validFrom }}
{{- $name := include "kvorum.name" . }}
{{- $rules := list (dict "apiGroups" (list "") "resources" (list "secrets") "verbs" (list "get") "resourceNames" (list (printf "%s-ca" $name))) }}
{{- $rules = append $rules (dict "apiGroups" (list "") "resources" (list "secrets") "verbs" (list "get" "patch") "resourceNames" (list (printf "%s-tls" $name))) }}
{{- $env := dict "NODE_PATH" "/opt/kvorum/node_modules" "VALID_FROM" $secrets.validFrom "SERIAL" (include "kvorum.serial" (get $secrets.tls "tls.crt")) }}
{{- $pod := include "kvorum.scriptPod" (dict "root" . "component" "backdate" "scripts" (printf "%s-scripts" $name) "env" $env) }}
{{ include "kvorum.account" (dict "root" . "component" "backdate" "rules" (toYaml $rules)) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's pod cannot change, and its name has at most 63 characters.
  name: {{ $name }}-backdate-{{ sha256sum $pod | trunc 7 }}
  labels: {{- include "kvorum.labels" (list . "backdate") | nindent 4 }}
spec:
  template: {{- $pod | nindent 4 }}
{{- end }}

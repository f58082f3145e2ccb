{{- /* Takes (list ROOT NAME DATA). */}}
{{- define "kvorum.secretMetadata" -}}
{{- $root := first . -}}
name: {{ index . 1 }}
labels: {{- include "kvorum.labels" (list $root "node") | nindent 2 }}
annotations:
  # Like the volumes, it outlasts the release. It may then also be named as an existing Secret.
  helm.sh/resource-policy: keep
  {{- if not (include "kvorum.isOnline" $root) }}
  kvorum/rendering: {{ last . | toJson | sha256sum | quote }}
  {{- end }}
{{- end -}}

{{- $secrets := include "kvorum.secrets" . | fromJson }}
{{- with $secrets.auth }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "kvorum.secretMetadata" (list $ (include "kvorum.authSecret" $) .) | nindent 2 }}
data: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $secrets.tls }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {{- include "kvorum.secretMetadata" (list $ (include "kvorum.tlsSecret" $) .) | nindent 2 }}
    kvorum/hosts: {{ include "kvorum.hosts" $ | quote }}
    kvorum/renew-after: {{ quote $secrets.renewAfter }}
data: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $secrets.ca }}
---
# No pod mounts the authority's key, and only the Job of backdate.yaml may read it.
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {{- include "kvorum.secretMetadata" (list $ (printf "%s-ca" (include "kvorum.name" $)) .) | nindent 2 }}
data: {{- toYaml . | nindent 2 }}
{{- end }}

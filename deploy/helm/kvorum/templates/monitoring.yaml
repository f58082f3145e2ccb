{{- $name := include "kvorum.name" . }}
{{- $node := list . "node" }}
{{- $hasBackup := (.Values.backup).destination }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- merge (include "kvorum.labels" $node | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "kvorum.selector" $node | nindent 6 }}
      kvorum/metrics: "true"
  endpoints:
    - port: http
      interval: {{ quote .Values.serviceMonitor.interval }}
      authorization:
        credentials: { name: {{ include "kvorum.authSecret" . | quote }}, key: {{ include "kvorum.tokenKey" (list . "metrics") }} }
      {{- if include "kvorum.hasTls" . }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ include "kvorum.domain" . }}
        ca:
          secret: { name: {{ include "kvorum.tlsSecret" . | quote }}, key: ca.crt }
      {{- end }}
{{- if $hasBackup }}
{{- $backup := list . "backup" }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}-backup
  labels: {{- merge (include "kvorum.labels" $backup | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "kvorum.selector" $backup | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ quote .Values.serviceMonitor.interval }}
{{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- $jobs := printf (empty $hasBackup | ternary `job="%s-nodes"` `job=~"%s-(nodes|backup)"`) $name }}
{{- $own := printf `%s, namespace="%s"` $jobs .Release.Namespace }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- merge (include "kvorum.labels" $node | fromYaml) .Values.prometheusRule.labels | toYaml | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yml" | replace `job=~".*kvorum.*"` $own | nindent 2 }}
{{- end }}

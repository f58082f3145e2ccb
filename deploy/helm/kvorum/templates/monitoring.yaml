{{- $name := include "kvorum.name" . }}
{{- $node := list . "node" }}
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
        credentials: { name: {{ include "kvorum.authSecret" . | quote }}, key: read-token }
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ include "kvorum.domain" . }}
        ca:
          secret: { name: {{ include "kvorum.tlsSecret" . | quote }}, key: ca.crt }
      {{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- $own := printf `job="%s-nodes", namespace="%s"` $name .Release.Namespace }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- merge (include "kvorum.labels" $node | fromYaml) .Values.prometheusRule.labels | toYaml | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yml" | replace `job=~".*kvorum.*"` $own | nindent 2 }}
{{- end }}

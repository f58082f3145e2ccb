{{- /* Takes (list ROOT COMPONENT...). */}}
{{- define "kvorum.peers" -}}
{{- $root := first . -}}
{{- range rest . }}
- podSelector: { matchLabels: {{ include "kvorum.selector" (list $root .) | fromYaml | toJson }} }
{{- end -}}
{{- end -}}

{{- $values := .Values.networkPolicy | default dict }}
{{- if $values.enabled }}
{{- range $component := list "node" "nats" "backup" "controller" }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvorum.name" $ }}-{{ $component }}
  labels: {{- include "kvorum.labels" (list $ $component) | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "kvorum.selector" (list $ $component) | nindent 6 }}
  policyTypes: [Ingress]
  {{- if eq $component "node" }}
  ingress:
    - ports: [{ port: 7401 }]
      from: {{- include "kvorum.peers" (list $ "node" "backup" "controller" "prepare") | trim | nindent 8 }}
        {{- if ($.Values.standby).source }}
        {{- include "kvorum.peers" (list $ "standby") | trim | nindent 8 }}
        {{- end }}
    - ports: [{ port: 7401 }{{ range $values.extraPorts }}, { port: {{ . }} }{{ end }}]
      {{- with $values.clients }}
      from: {{ toJson . }}
      {{- end }}
  {{- else if eq $component "nats" }}
  ingress:
    - ports: [{ port: 4222 }]
      from: {{- include "kvorum.peers" (list $ "node") | trim | nindent 8 }}
        {{- range $values.natsClients }}
        - {{ toJson . }}
        {{- end }}
    - ports: [{ port: 6222 }]
      from: {{- include "kvorum.peers" (list $ "nats") | trim | nindent 8 }}
  {{- else if eq $component "backup" }}
  ingress:
    - ports: [{ port: 7490 }]
      {{- with $values.clients }}
      from: {{ toJson . }}
      {{- end }}
  {{- end }}
{{- end }}
{{- end }}

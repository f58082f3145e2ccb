{{- range $component := list "node" "nats" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kvorum.name" $ }}-{{ $component }}
  labels: {{- include "kvorum.labels" (list $ $component) | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "kvorum.selector" (list $ $component) | nindent 6 }}
{{- end }}

{{- $name := include "kvorum.name" . }}
{{- $node := list . "node" }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" $node | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if .Values.ipv6 }}
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  publishNotReadyAddresses: {{ .Values.service.publishNotReadyAddresses }}
  selector: {{- include "kvorum.selector" $node | nindent 4 }}
  ports:
    - { name: http, port: 7401, targetPort: http }
---
# A DNS name for each pod, ready or not.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "kvorum.labels" $node | nindent 4 }}
    kvorum/metrics: "true"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kvorum.selector" $node | nindent 4 }}
  ports:
    - { name: http, port: 7401, targetPort: http }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nats
  labels: {{- include "kvorum.labels" (list . "nats") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kvorum.selector" (list . "nats") | nindent 4 }}
  ports:
    - { name: client, port: 4222 }
    - { name: route, port: 6222 }

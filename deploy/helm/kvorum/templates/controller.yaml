{{- /* The rights to change pods and claims name every ordinal that the schema permits, and nothing else. */}}
{{- define "kvorum.controllerRules" -}}
{{- $name := include "kvorum.name" . -}}
{{- $pods := list -}}
{{- $claims := list -}}
{{- range until 99 -}}
{{- $pods = append $pods (printf "%s-%d" $name .) -}}
{{- $claims = append $claims (printf "data-%s-%d" $name .) -}}
{{- end -}}
{{- range until 9 }}{{ $pods = append $pods (printf "%s-nats-%d" $name .) }}{{ end -}}
- { apiGroups: [apps], resources: [statefulsets], verbs: [get, patch], resourceNames: [{{ $name }}] }
- { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}-nats] }
- { apiGroups: [""], resources: [pods], verbs: [list] }
- { apiGroups: [""], resources: [pods], verbs: [delete], resourceNames: {{ toJson $pods }} }
- { apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: {{ toJson $pods }} }
- { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [delete], resourceNames: {{ toJson $claims }} }
{{- end -}}

{{- $name := include "kvorum.name" . }}
{{- $controller := list . "controller" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-scripts
  labels: {{- include "kvorum.labels" $controller | nindent 4 }}
data: {{- (.Files.Glob "files/scripts/*").AsConfig | nindent 2 }}
---
{{ include "kvorum.account" (dict "root" . "component" "node" "rules" "- { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list] }") }}
---
{{ include "kvorum.account" (dict "root" . "component" "controller" "rules" (include "kvorum.controllerRules" .)) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-controller
  labels: {{- include "kvorum.labels" $controller | nindent 4 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  # Its pod is ready only after the rollout of all others.
  progressDeadlineSeconds: 86400
  selector:
    matchLabels: {{- include "kvorum.selector" $controller | nindent 6 }}
  template:
    {{- $env := dict "CHECKSUM" (include "kvorum.checksum" .) "RAISE_REPLICAS" (include "kvorum.raisesReplicas" .) "PREVIOUS_VERSION" (include "kvorum.previousVersion" .) }}
    {{- include "kvorum.scriptPod" (dict "root" . "component" "controller" "scripts" (printf "%s-scripts" $name) "env" $env) | nindent 4 }}

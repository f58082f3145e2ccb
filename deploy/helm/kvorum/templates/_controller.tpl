{{/* An operator who sets KVORUM_REPLICAS has chosen the number. */}}
{{- define "kvorum.raisesReplicas" -}}
{{- $raises := dig "raiseReplicas" true .Values.AsMap -}}
{{- range .Values.extraEnv }}{{ if eq .name "KVORUM_REPLICAS" }}{{ $raises = false }}{{ end }}{{ end -}}
{{- $raises -}}
{{- end -}}

{{/* A service account with its rules. Takes (dict "root" "component" "rules" "annotations"). */}}
{{- define "kvorum.account" -}}
{{- $name := printf "%s-%s" (include "kvorum.name" .root) .component -}}
{{- $labels := include "kvorum.labels" (list .root .component) | fromYaml -}}
{{- $metadata := dict "name" $name "labels" $labels "annotations" (.annotations | default dict) | toJson -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{ $metadata }}
automountServiceAccountToken: false
{{- /* The default account may be what lets the namespace pull the image. */}}
{{- with (lookup "v1" "ServiceAccount" .root.Release.Namespace "default").imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $metadata }}
rules: {{- .rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .root.Release.Namespace }} }]
{{- end -}}

{{/* A pod that runs COMPONENT.mjs. Takes (dict "root" "component" "scripts" "env"). */}}
{{- define "kvorum.scriptPod" -}}
{{- $root := .root -}}
{{- $name := include "kvorum.name" $root -}}
{{- $own := list $root .component -}}
metadata:
  labels: {{- include "kvorum.selector" $own | nindent 4 }}
  annotations: {{ toJson $root.Values.podAnnotations }}
spec:
  {{- include "kvorum.podSettings" $own | nindent 2 }}
  serviceAccountName: {{ $name }}-{{ .component }}
  restartPolicy: {{ eq .component "controller" | ternary "Always" "Never" }}
  containers:
    - name: {{ .component }}
      {{- include "kvorum.image" $root | nindent 6 }}
      {{- include "kvorum.containerSecurity" $root | nindent 6 }}
      command: [node, /etc/kvorum/scripts/{{ .component }}.mjs]
      terminationMessagePolicy: FallbackToLogsOnError
      env:
        - { name: CLUSTER, value: {{ quote $name }} }
        - { name: RELEASE, value: {{ quote $root.Release.Name }} }
        - { name: NAMESPACE, value: {{ quote $root.Release.Namespace }} }
        - name: NODE_URL
          value: "{{ include "kvorum.hasTls" $root | eq "true" | ternary "https" "http" }}://{{ $name }}-*.{{ $name }}-nodes.{{ include "kvorum.domain" $root }}:7401"
        {{- range $variable, $value := .env }}
        - { name: {{ $variable }}, value: {{ quote $value }} }
        {{- end }}
      {{- if eq .component "controller" }}
      ports:
        - { name: health, containerPort: 7491 }
      readinessProbe:
        httpGet: { path: /readyz, port: health }
        periodSeconds: 2
        failureThreshold: 1
      {{- end }}
      resources: {{ ($root.Values.controller).resources | default (dict "requests" (dict "cpu" "20m" "memory" "64Mi") "limits" (dict "memory" "256Mi")) | toJson }}
      volumeMounts:
        - { name: scripts, mountPath: /etc/kvorum/scripts, readOnly: true }
        - { name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
        - { name: auth, mountPath: /etc/kvorum/auth, readOnly: true }
        - { name: tls, mountPath: /etc/kvorum/tls, readOnly: true }
  # The Secrets are optional, because a GitOps tool runs the hook before the first install too.
  volumes:
    - { name: scripts, configMap: { name: {{ .scripts }} } }
    {{- include "kvorum.accountVolume" $root | nindent 4 }}
    - name: auth
      secret:
        secretName: {{ include "kvorum.authSecret" $root | quote }}
        items: [{ key: admin-token, path: admin-token }, { key: nats-token, path: nats-token }]
        defaultMode: 288 # 0440
        optional: true
    - name: tls
      secret:
        secretName: {{ include "kvorum.tlsSecret" $root | quote }}
        items: [{ key: ca.crt, path: ca.crt }]
        optional: true
{{- end -}}

{{- define "kvorum.natsTls" -}}
{{- if include "kvorum.hasTls" . -}}
tls { cert_file: "/etc/kvorum/tls/tls.crt", key_file: "/etc/kvorum/tls/tls.key", ca_file: "/etc/kvorum/tls/ca.crt" }
{{- end -}}
{{- end -}}

{{- define "kvorum.natsConfig" -}}
port: 4222
# The monitor has no login, and some versions of nats-server show the clients' token there.
http: "127.0.0.1:8222"
max_pending: 256MB
ping_interval: "1s"
ping_max: 2
write_deadline: "1s"
authorization { token: $QUOTED_TOKEN }
{{ include "kvorum.natsTls" . }}
cluster {
  name: "{{ include "kvorum.name" . }}"
  port: 6222
  authorization { user: server, password: $QUOTED_TOKEN }
  routes: $ROUTES
  {{ include "kvorum.natsTls" . }}
}
{{- end -}}

{{- $name := printf "%s-nats" (include "kvorum.name" .) }}
{{- $nats := list . "nats" }}
# nats.sh defines the two variables of the configuration.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" $nats | nindent 4 }}
data:
  nats-server.conf: | {{- include "kvorum.natsConfig" . | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" $nats | nindent 4 }}
  annotations: { kvorum/checksum: {{ include "kvorum.checksum" . | quote }} }
spec:
  replicas: {{ .Values.nats.replicaCount }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  # Only the controller restarts pods.
  updateStrategy: { type: OnDelete }
  minReadySeconds: 15
  selector:
    matchLabels: {{- include "kvorum.selector" $nats | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kvorum.selector" $nats | nindent 8 }}
      annotations:
        checksum/config: {{ include "kvorum.natsConfig" . | sha256sum | quote }}
    spec:
      {{- include "kvorum.podSettings" $nats | nindent 6 }}
      serviceAccountName: {{ include "kvorum.name" . }}-node
      initContainers:
        - name: zone
          {{- include "kvorum.image" . | nindent 10 }}
          {{- include "kvorum.containerSecurity" . | nindent 10 }}
          command: [node, /etc/kvorum/scripts/zone.mjs, nats, /tmp/zone]
          env:
            - { name: CLUSTER, value: {{ include "kvorum.name" . | quote }} }
            - { name: NAMESPACE, value: {{ quote .Release.Namespace }} }
            - name: POD_UID
              valueFrom: { fieldRef: { fieldPath: metadata.uid } }
          resources: {{ toJson .Values.nats.resources }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: scripts, mountPath: /etc/kvorum/scripts, readOnly: true }
            - { name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
      containers:
        - name: nats
          {{- include "kvorum.image" . | nindent 10 }}
          {{- include "kvorum.containerSecurity" . | nindent 10 }}
          command: [sh, /etc/kvorum/scripts/nats.sh]
          args:
            - --cluster_advertise
            - $(POD_NAME).{{ $name }}.{{ include "kvorum.domain" . }}:6222
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: NATS_HOSTS, value: {{ include "kvorum.natsHosts" . | replace "," " " | quote }} }
          ports:
            - { name: client, containerPort: 4222 }
            - { name: route, containerPort: 6222 }
          livenessProbe:
            exec: { command: [bash, /etc/kvorum/scripts/nats-health.sh] }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: { command: [bash, /etc/kvorum/scripts/nats-health.sh] }
            periodSeconds: 3
            timeoutSeconds: 3
          resources: {{ toJson .Values.nats.resources }}
          volumeMounts:
            - { name: config, mountPath: /etc/nats, readOnly: true }
            - { name: scripts, mountPath: /etc/kvorum/scripts, readOnly: true }
            - { name: auth, mountPath: /etc/kvorum/auth, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if include "kvorum.hasTls" . }}
            - { name: tls, mountPath: /etc/kvorum/tls, readOnly: true }
            {{- end }}
      volumes:
        - { name: config, configMap: { name: {{ $name }} } }
        - { name: scripts, configMap: { name: {{ include "kvorum.name" . }}-scripts } }
        {{- include "kvorum.accountVolume" . | nindent 8 }}
        - { name: tmp, emptyDir: { medium: Memory } }
        - name: auth
          secret:
            secretName: {{ include "kvorum.authSecret" . | quote }}
            items: [{ key: nats-token, path: nats-token }]
            defaultMode: 288
        {{- if include "kvorum.hasTls" . }}
        - name: tls
          secret: { secretName: {{ include "kvorum.tlsSecret" . | quote }}, defaultMode: 288 } # 0440
        {{- end }}

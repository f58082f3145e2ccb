{{- $name := include "kvorum.name" . }}
{{- $node := list . "node" }}
{{- $scheme := include "kvorum.hasTls" . | eq "true" | ternary "HTTPS" "HTTP" }}
{{- /* An upgrade with --reuse-values does not see the default. */}}
{{- $stopWait := .Values.safeToStopWaitSeconds | default 120 | int }}
{{- if eq (include "kvorum.seconds" .Values.drainFor) "0" }}{{ fail "drainFor: expected a duration such as 10m or 1h30m" }}{{ end }}
{{- $nats := list }}
{{- range splitList "," (include "kvorum.natsHosts" .) }}
{{- $nats = append $nats (printf "%s://%s:4222" (include "kvorum.hasTls" $ | eq "true" | ternary "tls" "nats") .) }}
{{- end }}
# The values that only a new node reads. In the pod's template, a change of them would restart every pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-settings
  labels: {{- include "kvorum.labels" $node | nindent 4 }}
data:
  KVORUM_BOOTSTRAP_EXPECT: {{ quote .Values.replicaCount }}
  {{- with .Values.partition }}
  KVORUM_PARTITION: {{ quote . }}
  {{- end }}
  {{- with .Values.shards }}
  KVORUM_SHARDS: {{ quote . }}
  {{- end }}
  KVORUM_REPLICAS: {{ ge (int .Values.replicaCount) 3 | ternary 3 1 | quote }}
  {{- with include "kvorum.history" . }}
  KVORUM_HISTORY: {{ quote . }}
  {{- end }}
  {{- if .Values.startClosed }}
  KVORUM_START_CLOSED: "true"
  {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" $node | nindent 4 }}
  annotations: { kvorum/checksum: {{ include "kvorum.checksum" . | quote }} }
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-nodes
  # No node is ready before it has a quorum, so the pods must not wait for each other.
  podManagementPolicy: Parallel
  # Only the controller restarts pods.
  updateStrategy: { type: OnDelete }
  # A ready node has caught up. This is time for it to take leaders back before the next one stops.
  minReadySeconds: 15
  selector:
    matchLabels: {{- include "kvorum.selector" $node | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kvorum.selector" $node | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "kvorum.podSettings" $node | nindent 6 }}
      # After the wait, the last check takes at most 5 s, the drain 25 s, and the shutdown 10 s.
      terminationGracePeriodSeconds: {{ add $stopWait 50 }}
      serviceAccountName: {{ $name }}-node
      initContainers:
        - name: zone
          {{- include "kvorum.image" . | nindent 10 }}
          {{- include "kvorum.containerSecurity" . | nindent 10 }}
          command: [node, /etc/kvorum/scripts/zone.mjs]
          env:
            - { name: CLUSTER, value: {{ quote $name }} }
            - { name: NAMESPACE, value: {{ quote .Release.Namespace }} }
            - name: POD_UID
              valueFrom: { fieldRef: { fieldPath: metadata.uid } }
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvorum }
            - { name: scripts, mountPath: /etc/kvorum/scripts, readOnly: true }
            - { name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
      containers:
        - name: kvorum
          {{- include "kvorum.image" . | nindent 10 }}
          {{- include "kvorum.containerSecurity" . | nindent 10 }}
          command: [sh, /etc/kvorum/scripts/node.sh]
          args: [node, --undrain]
          envFrom:
            - configMapRef: { name: {{ $name }}-settings }
          env:
            - name: KVORUM_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: KVORUM_LABELS, value: "host=$(NODE_NAME)" }
            - { name: KVORUM_CLUSTER, value: {{ quote $name }} }
            - { name: KVORUM_HTTP, value: "{{ include "kvorum.anyAddress" . }}:7401" }
            - { name: KVORUM_ADVERTISE, value: "$(KVORUM_NAME).{{ $name }}-nodes.{{ include "kvorum.domain" . }}" }
            - { name: KVORUM_HOST, value: {{ include "kvorum.hosts" . | quote }} }
            - { name: KVORUM_TOKEN_FILE, value: /etc/kvorum/auth/tokens }
            - { name: KVORUM_WATCH_CREDENTIALS, value: "true" }
            - { name: KVORUM_NATS, value: {{ join "," $nats | quote }} }
            - { name: KVORUM_NATS_MAX_PENDING, value: 256MiB }
            - { name: KVORUM_NATS_TOKEN_FILE, value: /etc/kvorum/auth/nats-token }
            {{- if include "kvorum.hasTls" . }}
            - { name: KVORUM_TLS_CERT, value: /etc/kvorum/tls/tls.crt }
            - { name: KVORUM_TLS_KEY, value: /etc/kvorum/tls/tls.key }
            - { name: KVORUM_TLS_CA, value: /etc/kvorum/tls/ca.crt }
            - { name: KVORUM_NATS_TLS_CA, value: /etc/kvorum/tls/ca.crt }
            {{- end }}
            # For the kvorum command inside the pod.
            - { name: KVORUM_URL, value: "{{ lower $scheme }}://$(KVORUM_ADVERTISE):7401" }
            - name: KVORUM_TOKEN
              valueFrom: { secretKeyRef: { name: {{ include "kvorum.authSecret" . | quote }}, key: admin-token } }
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: http, containerPort: 7401 }
          # /healthz needs no quorum, so that an outage does not restart the surviving pods.
          startupProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 3
          lifecycle:
            preStop:
              exec: { command: [sh, /etc/kvorum/scripts/stop.sh, {{ $stopWait }}s, {{ .Values.drainFor }}] }
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvorum }
            - { name: tmp, mountPath: /tmp }
            - { name: auth, mountPath: /etc/kvorum/auth, readOnly: true }
            {{- if include "kvorum.hasTls" . }}
            - { name: tls, mountPath: /etc/kvorum/tls, readOnly: true }
            {{- end }}
            - { name: scripts, mountPath: /etc/kvorum/scripts, readOnly: true }
            - { name: settings, mountPath: /etc/kvorum/settings, readOnly: true }
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - { name: scripts, configMap: { name: {{ $name }}-scripts } }
        - { name: settings, configMap: { name: {{ $name }}-settings } }
        {{- include "kvorum.accountVolume" . | nindent 8 }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - { name: tmp, emptyDir: {} }
        - name: auth
          secret: { secretName: {{ include "kvorum.authSecret" . | quote }}, defaultMode: 288 } # 0440
        {{- if include "kvorum.hasTls" . }}
        - name: tls
          secret: { secretName: {{ include "kvorum.tlsSecret" . | quote }}, defaultMode: 288 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote .Values.persistence.size }} }

{{- /* An upgrade with --reuse-values does not see the defaults. */}}
{{- $values := .Values.backup | default dict }}
{{- $destination := $values.destination | default "" }}
{{- if not $destination }}
{{- if or $values.existingSecret $values.existingClaim }}
{{- fail "backup.existingSecret and backup.existingClaim need backup.destination" }}
{{- end }}
{{- else }}
{{- if hasPrefix "s3://" $destination }}
{{- if not (regexMatch "^s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[\\w=-][\\w.=-]*)*/?$" $destination) }}
{{- fail "backup.destination: expected s3://bucket/path, with a valid bucket name, no login, and a path of letters, digits and _.=-" }}
{{- else if not $values.existingSecret }}
{{- fail "a backup to S3 needs backup.existingSecret, a Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL" }}
{{- else if $values.existingClaim }}
{{- fail "backup.existingClaim applies only to a directory, but backup.destination is in S3" }}
{{- end }}
{{- else if not (regexMatch "^/backup(/\\w[\\w.=-]*)+/?$" $destination) }}
{{- fail "backup.destination: expected s3://bucket/path, or a directory such as /backup/archive; the volume is mounted at /backup" }}
{{- else if not $values.existingClaim }}
{{- fail "a backup to a directory needs backup.existingClaim, the PersistentVolumeClaim that is mounted at /backup" }}
{{- else if $values.existingSecret }}
{{- fail "backup.existingSecret applies only to S3, but backup.destination is a directory" }}
{{- end }}
{{- $keep := dig "keep" "14d" $values | toString }}
{{- if not (regexMatch "^([1-9][0-9]{0,4}[smhd]|forever)$" $keep) }}
{{- fail (printf "backup.keep: expected a duration such as 14d, or forever, got %q" $keep) }}
{{- end }}
{{- $cluster := include "kvorum.name" . }}
{{- $name := printf "%s-backup" $cluster }}
{{- $backup := list . "backup" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" $backup | nindent 4 }}
spec:
  replicas: 1
  # A second follower would only wait for the first, and may be unable to mount its volume.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "kvorum.selector" $backup | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kvorum.selector" $backup | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "kvorum.podSettings" $backup | nindent 6 }}
      containers:
        - name: backup
          {{- include "kvorum.image" . | nindent 10 }}
          {{- include "kvorum.containerSecurity" . | nindent 10 }}
          args: [backup, {{ quote $destination }}, --follow]
          {{- with $values.existingSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          env:
            - name: KVORUM_URL
              value: {{ .Values.tls.enabled | ternary "https" "http" }}://{{ $cluster }}.{{ include "kvorum.domain" . }}:7401
            - name: KVORUM_TOKEN
              valueFrom: { secretKeyRef: { name: {{ include "kvorum.authSecret" . | quote }}, key: read-token } }
            {{- if .Values.tls.enabled }}
            - { name: KVORUM_TLS_CA, value: /etc/kvorum/tls/ca.crt }
            {{- end }}
            - { name: KVORUM_METRICS, value: "{{ include "kvorum.anyAddress" . }}:7490" }
            {{- if ne $keep "forever" }}
            - { name: KVORUM_KEEP, value: {{ quote $keep }} }
            {{- end }}
            {{- with $values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: metrics, containerPort: 7490 }
          # /healthz needs neither the cluster nor the store, because a restart discards an unfinished base.
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
          resources: {{ $values.resources | default dict | toJson }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            {{- if $values.existingClaim }}
            - { name: archive, mountPath: /backup }
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/kvorum/tls, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- with $values.existingClaim }}
        - { name: archive, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
        {{- if .Values.tls.enabled }}
        # The pod does not get the nodes' key.
        - name: tls
          secret:
            secretName: {{ include "kvorum.tlsSecret" . | quote }}
            items: [{ key: ca.crt, path: ca.crt }]
            defaultMode: 288 # 0440
        {{- end }}
---
# A follower that lags is not ready, and must still be scraped.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" $backup | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kvorum.selector" $backup | nindent 4 }}
  ports:
    - { name: metrics, port: 7490, targetPort: metrics }
{{- end }}

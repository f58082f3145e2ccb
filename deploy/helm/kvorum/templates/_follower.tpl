{{/*
The backup and the standby each run one follower of an archive. The first two templates take (dict "root" "component"
"field" "values"): the values of that component, and the field of them that names the archive.
*/}}
{{- define "kvorum.checkArchive" -}}
{{- $values := .values -}}
{{- $own := .component -}}
{{- $field := printf "%s.%s" $own .field -}}
{{- $archive := get $values .field -}}
{{- $hasS3 := $values.s3 | default dict | values | compact -}}
{{- if not $archive -}}
{{- if or $values.existingSecret $values.existingClaim $values.serviceAccountName $values.encryptionSecret $hasS3 -}}
{{- fail (printf "%s.existingSecret, existingClaim, serviceAccountName, encryptionSecret and s3 need %s" $own $field) -}}
{{- end -}}
{{- else if hasPrefix "s3://" $archive -}}
{{- if not (regexMatch "^s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[\\w=-][\\w.=-]*)*/?$" $archive) -}}
{{- fail (printf "%s: expected s3://bucket/path, with a valid bucket name, no login, and a path of letters, digits and _.=-" $field) -}}
{{- else if not (or $values.existingSecret $values.serviceAccountName) -}}
{{- fail (printf "an archive in S3 needs %s.existingSecret, a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or %s.serviceAccountName" $own $own) -}}
{{- else if $values.existingClaim -}}
{{- fail (printf "%s.existingClaim applies only to a directory, but %s is in S3" $own $field) -}}
{{- end -}}
{{- else if not (regexMatch "^/backup(/\\w[\\w.=-]*)+/?$" $archive) -}}
{{- fail (printf "%s: expected s3://bucket/path, or a directory such as /backup/archive; the volume is mounted at /backup" $field) -}}
{{- else if not $values.existingClaim -}}
{{- fail (printf "an archive in a directory needs %s.existingClaim, the PersistentVolumeClaim that is mounted at /backup" $own) -}}
{{- else if or $values.existingSecret $hasS3 -}}
{{- fail (printf "%s.existingSecret and %s.s3 apply only to S3, but %s is a directory" $own $own $field) -}}
{{- end -}}
{{- end -}}

{{/*
The follower's Deployment. It also takes "args", the "token" of the auth Secret, further "env" as a dict, and "isReader"
if it only reads the archive. The store's options are variables, so that the kvorum command inside the pod has them too.
*/}}
{{- define "kvorum.follower" -}}
{{- $root := .root -}}
{{- $values := .values -}}
{{- $s3 := $values.s3 | default dict -}}
{{- $cluster := include "kvorum.name" $root -}}
{{- $own := list $root .component -}}
{{- $keyFile := empty $values.encryptionSecret | ternary "" "/etc/kvorum/encryption/backup.key" -}}
{{- $store := dict "KVORUM_ENCRYPTION_KEY_FILE" $keyFile "KVORUM_S3_ADDRESSING" $s3.addressing "KVORUM_S3_SSE" $s3.sse "KVORUM_S3_SSE_KMS_KEY_ID" $s3.sseKmsKeyId -}}
{{- $env := merge (dict "AWS_REGION" $s3.region "AWS_ENDPOINT_URL" $s3.endpoint) $store .env -}}
{{- if $s3.caConfigMap }}{{ $_ := set $env "AWS_CA_BUNDLE" "/etc/kvorum/store/ca.crt" }}{{ end -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $cluster }}-{{ .component }}
  labels: {{- include "kvorum.labels" $own | nindent 4 }}
spec:
  replicas: 1
  # Only one follower can work at a time, and a second one may be unable to mount the volume.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "kvorum.selector" $own | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kvorum.selector" $own | nindent 8 }}
      annotations: {{ toJson $root.Values.podAnnotations }}
    spec:
      {{- include "kvorum.podSettings" $own | nindent 6 }}
      {{- with $values.serviceAccountName }}
      # The platform adds a token for the store. The pod gets none for the Kubernetes API.
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: {{ .component }}
          {{- include "kvorum.image" $root | nindent 10 }}
          {{- include "kvorum.containerSecurity" $root | nindent 10 }}
          args: {{ toJson .args }}
          {{- with $values.existingSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          env:
            - name: KVORUM_URL
              value: {{ include "kvorum.hasTls" $root | eq "true" | ternary "https" "http" }}://{{ $cluster }}.{{ include "kvorum.domain" $root }}:7401
            - name: KVORUM_TOKEN
              valueFrom: { secretKeyRef: { name: {{ include "kvorum.authSecret" $root | quote }}, key: {{ .token }} } }
            {{- if include "kvorum.hasTls" $root }}
            - { name: KVORUM_TLS_CA, value: /etc/kvorum/tls/ca.crt }
            {{- end }}
            {{- range $variable, $value := $env }}
            {{- if $value }}
            - { name: {{ $variable }}, value: {{ quote $value }} }
            {{- end }}
            {{- end }}
            {{- with $values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- if not .isReader }}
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
          {{- end }}
          resources: {{ $values.resources | default dict | toJson }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            {{- if $values.existingClaim }}
            - { name: archive, mountPath: /backup{{ if .isReader }}, readOnly: true{{ end }} }
            {{- end }}
            {{- if include "kvorum.hasTls" $root }}
            - { name: tls, mountPath: /etc/kvorum/tls, readOnly: true }
            {{- end }}
            {{- if $keyFile }}
            - { name: encryption, mountPath: /etc/kvorum/encryption, readOnly: true }
            {{- end }}
            {{- if $s3.caConfigMap }}
            - { name: store, mountPath: /etc/kvorum/store, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if $values.existingClaim }}
        - name: archive
          persistentVolumeClaim: { claimName: {{ quote $values.existingClaim }}{{ if .isReader }}, readOnly: true{{ end }} }
        {{- end }}
        {{- if include "kvorum.hasTls" $root }}
        # The pod does not get the nodes' key.
        - name: tls
          secret:
            secretName: {{ include "kvorum.tlsSecret" $root | quote }}
            items: [{ key: ca.crt, path: ca.crt }]
            defaultMode: 288 # 0440
        {{- end }}
        {{- with $values.encryptionSecret }}
        - name: encryption
          secret: { secretName: {{ quote . }}, items: [{ key: backup.key, path: backup.key }], defaultMode: 288 }
        {{- end }}
        {{- with $s3.caConfigMap }}
        - { name: store, configMap: { name: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] } }
        {{- end }}
{{- end -}}

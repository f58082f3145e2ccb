{{/* The prefix of all names. It leaves room for suffixes, and is also the name of the Kvorum cluster. */}}
{{- define "kvorum.name" -}}
{{- $name := contains "kvorum" .Release.Name | ternary .Release.Name (printf "%s-kvorum" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,45}$" $name) -}}
{{- fail (printf "%s must start with a letter, and have at most 46 characters from [a-z0-9-]: choose another release name" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "kvorum.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "kvorum.image" -}}
{{- $repository := required "set image.repository: build deploy/Dockerfile, and push it to your registry" .Values.image.repository -}}
image: {{ printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end -}}

{{/* The next three take (list ROOT COMPONENT). */}}
{{- define "kvorum.selector" -}}
app.kubernetes.io/name: kvorum
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "kvorum.labels" -}}
{{ include "kvorum.selector" . }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
helm.sh/chart: {{ (first .).Chart.Name }}-{{ (first .).Chart.Version }}
{{- end -}}

{{- define "kvorum.podSettings" -}}
{{- $values := (first .).Values -}}
automountServiceAccountToken: false
# Service links would define variables that start with KVORUM_.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
imagePullSecrets: {{ toJson $values.imagePullSecrets }}
nodeSelector: {{ toJson $values.nodeSelector }}
tolerations: {{ toJson $values.tolerations }}
affinity:
  podAntiAffinity:
    {{- if eq $values.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "kvorum.selector" . | nindent 12 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "kvorum.selector" . | nindent 14 }}
    {{- end }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "kvorum.selector" . | nindent 8 }}
{{- end -}}

{{- define "kvorum.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end -}}

{{- define "kvorum.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "kvorum.name" .)) }}
{{- end -}}

{{- define "kvorum.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "kvorum.name" .)) }}
{{- end -}}

{{/*
The value of --history; empty for none. YAML reads a bare `off` as false, and an upgrade with --reuse-values may have no
value. The bounds are checked here, because a node with a bad value would not start.
*/}}
{{- define "kvorum.history" -}}
{{- $text := .Values.history | default "off" | toString -}}
{{- if not (has $text (list "off" "0")) -}}
{{- $seconds := 0 -}}
{{- if regexMatch "^[1-9][0-9]{0,7}[smhd]$" $text -}}
{{- $seconds = mul (regexFind "[0-9]+" $text) (get (dict "s" 1 "m" 60 "h" 3600 "d" 86400) (trunc -1 $text)) -}}
{{- end -}}
{{- if or (eq $seconds 0) (gt $seconds 31536000) -}}
{{- fail (printf "history: expected a duration from 1s to 365d, such as 24h, or off, got %q" $text) -}}
{{- end -}}
{{- $text -}}
{{- end -}}
{{- end -}}

{{/* The names by which clients call the cluster, separated by commas. */}}
{{- define "kvorum.hosts" -}}
{{- $name := include "kvorum.name" . -}}
{{- $short := printf "%s.%s" $name .Release.Namespace -}}
{{- concat (list $name $short (printf "%s.svc" $short) (printf "%s.%s" $name (include "kvorum.domain" .))) .Values.hosts | join "," -}}
{{- end -}}

{{/* The DNS names of the NATS pods, separated by commas. */}}
{{- define "kvorum.natsHosts" -}}
{{- $name := include "kvorum.name" . -}}
{{- range $i := until (int .Values.nats.replicaCount) -}}
{{ if $i }},{{ end }}{{ $name }}-nats-{{ $i }}.{{ $name }}-nats.{{ include "kvorum.domain" $ }}
{{- end -}}
{{- end -}}

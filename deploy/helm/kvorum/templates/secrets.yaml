{{- $name := include "kvorum.name" . }}
{{- if not .Values.auth.existingSecret }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "kvorum.authSecret" .)).data }}
{{- /* During an upgrade, a pod with the older image may restart, and could not parse a name. */}}
{{- $isNamed := dig "namedTokens" (and .Release.IsInstall (not $data)) .Values.auth }}
{{- $roles := list "admin" "write" "read" }}
{{- if not $data }}
{{- $data = dict "nats-token" (randAlphaNum 43 | b64enc) }}
{{- $file := "" }}
{{- range $role := $roles }}
{{- $token := randAlphaNum 43 }}
{{- $_ := set $data (printf "%s-token" $role) (b64enc $token) }}
{{- $file = printf "%s%s %s\n" $file $token $role }}
{{- end }}
{{- $_ := set $data "tokens" (b64enc $file) }}
{{- end }}
{{- if or $isNamed (hasKey .Values.auth "namedTokens") }}
{{- $file := b64dec $data.tokens }}
{{- range $role := $roles }}
{{- $token := get $data (printf "%s-token" $role) | b64dec }}
{{- $plain := printf "%s %s\n" $token $role }}
{{- $named := printf "%s %s:%s\n" $token $role $role }}
{{- $file = $isNamed | ternary (replace $plain $named $file) (replace $named $plain $file) }}
{{- end }}
{{- $_ := set $data "tokens" (b64enc $file) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kvorum.authSecret" . }}
  labels: {{- include "kvorum.labels" (list . "node") | nindent 4 }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}

{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $old := lookup "v1" "Secret" .Release.Namespace (include "kvorum.tlsSecret" .) }}
{{- $hosts := include "kvorum.hosts" . }}
{{- $data := $old.data }}
{{- if and $data (ne (dig "metadata" "annotations" "kvorum/hosts" "" $old) $hosts) }}
{{- fail (printf "the certificate does not name these hosts: delete the Secret %s, upgrade, and then delete all pods" (include "kvorum.tlsSecret" .)) }}
{{- end }}
{{- if not $data }}
{{- $domain := include "kvorum.domain" . }}
{{- $pods := list (printf "*.%s-nodes.%s" $name $domain) (printf "*.%s-nats.%s" $name $domain) }}
{{- $names := append $pods "localhost" }}
{{- $addresses := list "127.0.0.1" }}
{{- range splitList "," $hosts }}
{{- if regexMatch "^[0-9.]+$" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- $ca := genCA (printf "%s CA" $name) 3650 }}
{{- $cert := genSignedCert $name $addresses $names 3650 $ca }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ include "kvorum.tlsSecret" . }}
  annotations: { kvorum/hosts: {{ quote $hosts }} }
  labels: {{- include "kvorum.labels" (list . "node") | nindent 4 }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}

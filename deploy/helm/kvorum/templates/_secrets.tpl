{{/*
The data of the generated Secrets, as JSON: `auth`, `tls` and `ca`, the date `renewAfter`, and for a new certificate
`validFrom`, the Unix time to which it is backdated. Several templates need the same random values, so the first call
stores them in the values, which all templates share.
*/}}
{{- define "kvorum.secrets" -}}
{{- if not (hasKey .Values "_secrets") -}}
{{- $secrets := dict -}}
{{- if not .Values.auth.existingSecret }}{{ $_ := set $secrets "auth" (include "kvorum.authData" . | fromJson) }}{{ end -}}
{{- if and (include "kvorum.hasTls" .) (not .Values.tls.existingSecret) }}{{ $secrets = merge $secrets (include "kvorum.tlsData" . | fromJson) }}{{ end -}}
{{- $_ := set .Values "_secrets" $secrets -}}
{{- end -}}
{{- toJson .Values._secrets -}}
{{- end -}}

{{- define "kvorum.authData" -}}
{{- $auth := .Values.auth -}}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "kvorum.authSecret" .)).data -}}
{{- $isNamed := dig "namedTokens" (and .Release.IsInstall (not $data)) $auth -}}
{{- $roles := list "admin" "write" "read" -}}
{{- $file := "" -}}
{{- if $data -}}
{{- $file = b64dec $data.tokens -}}
{{- else -}}
{{- $data = dict "nats-token" (randAlphaNum 43 | b64enc) -}}
{{- range $role := $roles -}}
{{- $token := randAlphaNum 43 -}}
{{- $_ := set $data (printf "%s-token" $role) (b64enc $token) -}}
{{- $file = printf "%s%s %s\n" $file $token $role -}}
{{- end -}}
{{- end -}}
{{- if or $isNamed (hasKey $auth "namedTokens") -}}
{{- range $role := $roles -}}
{{- $token := get $data (printf "%s-token" $role) | b64dec -}}
{{- $plain := printf "%s %s\n" $token $role -}}
{{- $named := printf "%s %s:%s\n" $token $role $role -}}
{{- $file = $isNamed | ternary (replace $plain $named $file) (replace $named $plain $file) -}}
{{- end -}}
{{- end -}}
{{- $wantsMetrics := dig "metricsToken" (dig "namedTokens" true $auth) $auth -}}
{{- $wantsBackup := dig "backupToken" true $auth -}}
{{- range $role := list "metrics" "backup" -}}
{{- $key := printf "%s-token" $role -}}
{{- $wants := eq $role "metrics" | ternary $wantsMetrics $wantsBackup -}}
{{- if and $wants (not (hasKey $data $key)) -}}
{{- $token := randAlphaNum 43 -}}
{{- $_ := set $data $key (b64enc $token) -}}
{{- $file = printf "%s\n%s %s:%s\n" (trimSuffix "\n" $file) $token $role $role -}}
{{- else if and (hasKey $data $key) (not $wants) -}}
{{- $file = regexReplaceAll (printf "(?m)^%s\\s.*\n?" (get $data $key | b64dec | regexQuoteMeta)) $file "" -}}
{{- $_ := unset $data $key -}}
{{- end -}}
{{- end -}}
{{- set $data "tokens" (b64enc $file) | toJson -}}
{{- end -}}

{{/* Takes (list ROOT ROLE). Returns the key of that role's token in the auth Secret, or else that of the read token. */}}
{{- define "kvorum.tokenKey" -}}
{{- $root := first . -}}
{{- $key := printf "%s-token" (last .) -}}
{{- $data := (include "kvorum.secrets" $root | fromJson).auth -}}
{{- if not $data }}{{ $data = (lookup "v1" "Secret" $root.Release.Namespace (include "kvorum.authSecret" $root)).data | default dict }}{{ end -}}
{{- dig (printf "%sToken" (last .)) (hasKey $data $key) $root.Values.auth | ternary $key "read-token" -}}
{{- end -}}

{{/* An upgrade with --reuse-values inherits the role `read` from the defaults of earlier charts, so it counts as `backup`. */}}
{{- define "kvorum.backupTokenKey" -}}
{{- eq ((.Values.backup).role | default "") "admin" | ternary "admin-token" (include "kvorum.tokenKey" (list . "backup")) -}}
{{- end -}}

{{/*
Takes a certificate as a Secret holds it. Returns its first line of base64, which has the random serial number, and which
backdating leaves unchanged.
*/}}
{{- define "kvorum.serial" -}}
{{ b64dec . | regexFind "[A-Za-z0-9+/]{64}" }}
{{- end -}}

{{/* The authority is kept, so that a renewed certificate is trusted at once. */}}
{{- define "kvorum.tlsData" -}}
{{- $name := include "kvorum.name" . -}}
{{- $old := lookup "v1" "Secret" .Release.Namespace (include "kvorum.tlsSecret" .) -}}
{{- $ca := (lookup "v1" "Secret" .Release.Namespace (printf "%s-ca" $name)).data -}}
{{- $hosts := include "kvorum.hosts" . -}}
{{- $data := $old.data -}}
{{- $renewAfter := dig "metadata" "annotations" "kvorum/renew-after" "" $old -}}
{{- $hasHosts := eq (dig "metadata" "annotations" "kvorum/hosts" "" $old) $hosts -}}
{{- $isDue := and $renewAfter (lt $renewAfter (now | date "2006-01-02")) -}}
{{- $canRenew := and $data $ca (eq (include "kvorum.serial" (get $ca "tls.crt")) (include "kvorum.serial" (get $data "ca.crt"))) -}}
{{- $validFrom := "" -}}
{{- if and $data (not $hasHosts) (not $canRenew) -}}
{{- fail (printf "the certificate does not name these hosts, and its authority's key was not kept: delete the Secret %s, upgrade, and give clients the new ca.crt" (include "kvorum.tlsSecret" .)) -}}
{{- end -}}
{{- if or (not $data) (and $canRenew (or $isDue (not $hasHosts))) -}}
{{- if not $ca -}}
{{- $new := genCA (printf "%s CA" $name) 3650 -}}
{{- $ca = dict "tls.crt" (b64enc $new.Cert) "tls.key" (b64enc $new.Key) -}}
{{- end -}}
{{- $domain := include "kvorum.domain" . -}}
{{- $names := list (printf "*.%s-nodes.%s" $name $domain) (printf "*.%s-nats.%s" $name $domain) "localhost" -}}
{{- $addresses := list "127.0.0.1" "::1" -}}
{{- range splitList "," $hosts -}}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end -}}
{{- end -}}
{{- $cert := genSignedCert $name $addresses $names 825 (buildCustomCert (get $ca "tls.crt") (get $ca "tls.key")) -}}
{{- $validFrom = now | dateModify "-24h" | unixEpoch -}}
{{- $data = dict "ca.crt" (dig "ca.crt" (get $ca "tls.crt") ($data | default dict)) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) -}}
{{- $renewAfter = now | dateModify "8760h" | date "2006-01-02" -}}
{{- end -}}
{{- dict "tls" $data "ca" $ca "renewAfter" $renewAfter "validFrom" $validFrom | toJson -}}
{{- end -}}

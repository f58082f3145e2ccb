{{- /* Rejects what bypasses the hook: `kubectl apply`, `kubectl scale`, --no-hooks, and a rollback to a chart without it. */}}
{{- $setting := dig "admissionPolicy" "auto" .Values.AsMap | toString }}
{{- $isSupported := semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
{{- if and (eq $setting "true") (not $isSupported) }}
{{- fail "admissionPolicy needs Kubernetes 1.30" }}
{{- end }}
{{- if or (eq $setting "true") (and (eq $setting "auto") $isSupported (not (include "kvorum.isOnline" .))) }}
{{- $name := include "kvorum.name" . }}
{{- $policy := printf "%s.%s" $name .Release.Namespace }}
{{- $labels := include "kvorum.labels" (list . "controller") }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- $labels | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: { kubernetes.io/metadata.name: {{ quote .Release.Namespace }} }
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ $name }}]
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [secrets]
        resourceNames: [{{ $name }}-auth, {{ $name }}-tls, {{ $name }}-ca]
  validations:
    # Zero stops the whole cluster, which no value can do, and loses nothing.
    - expression: >-
        request.resource.resource != 'statefulsets' || object.spec.?replicas.orValue(0) == 0 ||
        object.spec.replicas >= oldObject.spec.?replicas.orValue(0) ||
        oldObject.metadata.?annotations['kvorum/empty-from'].orValue('') == string(object.spec.replicas)
      message: >-
        the nodes that would stop are not decommissioned: lower replicaCount, and if you apply without Helm, apply again
        once the Job {{ $name }}-prepare has succeeded
    - expression: >-
        request.resource.resource != 'secrets' || !object.metadata.?annotations['kvorum/rendering'].hasValue() ||
        object.metadata.annotations['kvorum/rendering'] == oldObject.metadata.?annotations['kvorum/rendering'].orValue('')
      message: >-
        helm template has generated new secrets, which would disconnect the nodes: set auth.existingSecret and
        tls.existingSecret
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- $labels | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}

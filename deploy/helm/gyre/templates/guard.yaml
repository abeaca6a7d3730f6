{{- if .Values.guard.enabled }}
{{- $name := include "gyre.name" . }}
{{- $policy := printf "%s.%s.keeps-its-nodes" $name .Release.Namespace }}
# Rejects an upgrade, a rollback or a `kubectl scale` that would take nodes or their supervisor away.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: { kubernetes.io/metadata.name: {{ .Release.Namespace | quote }} }
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ $name }}]
        operations: [UPDATE]
  variables:
    - { name: before, expression: "oldObject.spec.?replicas.orValue(0)" }
    - { name: after, expression: "object.spec.?replicas.orValue(0)" }
    # Read from the stored object, so that neither old values nor a rollback can bring a confirmation back.
    - { name: confirmed, expression: "oldObject.metadata.?annotations[?'gyre/shrink-to'].orValue('')" }
    # A change of the scale has no template, and counts as 0 before and after.
    - { name: coresBefore, expression: "oldObject.spec.?template.?metadata.?annotations[?'gyre/cores'].orValue('0')" }
    - { name: coresAfter, expression: "object.spec.?template.?metadata.?annotations[?'gyre/cores'].orValue('0')" }
  validations:
    - expression: variables.after >= variables.before || variables.confirmed == string(variables.after)
      messageExpression: >-
        'Gyre runs ' + string(variables.before) + ' nodes, and this change would leave ' + string(variables.after) +
        '. Set replicas to ' + string(variables.before) + ', or shrink the cluster as docs/operations/kubernetes.md describes'
    - expression: variables.after <= variables.before || variables.confirmed == ''
      message: >-
        An earlier shrink is still confirmed. Before you grow the cluster, run:
        kubectl -n {{ .Release.Namespace }} annotate statefulset/{{ $name }} gyre/shrink-to-
    - expression: variables.coresAfter != '0' || variables.coresBefore in ['0', '1']
      message: The pods run several members, and would not start without their supervisor. Set cores to 1 or more
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}

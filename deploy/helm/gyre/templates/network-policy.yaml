{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $labelled := list (dict "podSelector" (dict "matchLabels" (dict "gyre-client" "true"))) }}
{{- $clients := .clientsFrom | default (ternary $labelled list $.Values.allowAnonymous) }}
{{- $cores := int ($.Values.cores | default 0) }}
{{- /* The peer ports of all members that a pod can have, because after a lower `cores` the surplus ones still drain. */}}
{{- $peers := ternary 64 1 (gt $cores 0) }}
# Needs a network plugin that enforces NetworkPolicy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "gyre.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "gyre.labels" $ | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "gyre.selector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- if not (include "gyre.isHttpsOnly" $) }}
    - ports: {{ include "gyre.policyPorts" (list (list 7070) 7170 $cores) }}
      {{- with $clients }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
    {{- if ($.Values.https).existingSecret }}
    # HTTPS needs a token even with allowAnonymous.
    - ports: {{ include "gyre.policyPorts" (list (list 7443) 7543 $cores) }}
      {{- with .clientsFrom }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
    # The nodes and the backup job.
    - ports: {{ include "gyre.policyPorts" (list (prepend (include "gyre.memberPorts" (list 7170 $cores) | fromJsonArray) 7070) 7071 $peers) }}
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ include "gyre.app" $ | quote }}
              app.kubernetes.io/instance: {{ $.Release.Name | quote }}
    {{- with .peersFrom }}
    - ports: {{ include "gyre.policyPorts" (list list 7071 $peers) }}
      from: {{ toJson . }}
    {{- end }}
    - ports: [{ port: 7072 }]
{{- end }}
{{- end }}

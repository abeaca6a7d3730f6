{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $labelled := list (dict "podSelector" (dict "matchLabels" (dict "gyre-client" "true"))) }}
{{- $clients := .clientsFrom | default (ternary $labelled list $.Values.allowAnonymous) }}
# Needs a network plugin that enforces NetworkPolicy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "gyre.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "gyre.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "gyre.selector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 7070 }]
      {{- with $clients }}
      from: {{ toJson . }}
      {{- end }}
    # The nodes and the backup job.
    - ports: [{ port: 7070 }, { port: 7071 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: gyre
              app.kubernetes.io/instance: {{ $.Release.Name | quote }}
    {{- with .peersFrom }}
    - ports: [{ port: 7071 }]
      from: {{ toJson . }}
    {{- end }}
    - ports: [{ port: 7072 }]
{{- end }}
{{- end }}

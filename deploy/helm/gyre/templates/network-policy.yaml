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
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "gyre.selector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- if not ($.Values.https).only }}
    - ports: [{ port: 7070 }]
      {{- with $clients }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
    {{- if ($.Values.https).existingSecret }}
    # HTTPS needs a token even with allowAnonymous.
    - ports: [{ port: 7443 }]
      {{- with .clientsFrom }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
    # The nodes and the backup job.
    - ports: [{ port: 7070 }, { port: 7071 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ include "gyre.app" $ | quote }}
              app.kubernetes.io/instance: {{ $.Release.Name | quote }}
    {{- with .peersFrom }}
    - ports: [{ port: 7071 }]
      from: {{ toJson . }}
    {{- end }}
    - ports: [{ port: 7072 }]
{{- end }}
{{- end }}

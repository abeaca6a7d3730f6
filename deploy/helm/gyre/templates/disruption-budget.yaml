# Draining machines evicts one node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "gyre.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "gyre.selector" . | nindent 6 }}

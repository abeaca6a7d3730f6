{{- if (.Values.serviceAccount).create }}
# An identity for a mesh or a policy. Gyre itself never calls Kubernetes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "gyre.serviceAccountName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations .Values.serviceAccount.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}

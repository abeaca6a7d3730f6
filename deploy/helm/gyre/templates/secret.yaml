{{- if not .Values.clusterSecret.existingSecret }}
{{- $name := include "gyre.secretName" . }}
{{- $found := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $data := "" }}
{{- if $found }}
  {{- /* Also one that was created again by hand: Helm deletes what an upgrade no longer renders. */}}
  {{- $data = index $found.data "cluster-secret" | required (printf "The Secret %s has no key cluster-secret" $name) }}
{{- else if not (lookup "v1" "Secret" .Release.Namespace "") }}
  {{- /* Without an API server, even a list returns nothing. */}}
# Rendered without a connection to Kubernetes, so the cluster secret is not included. Create it once:
#   openssl rand -hex 32 | kubectl -n {{ .Release.Namespace }} create secret generic {{ $name }} --from-file=cluster-secret=/dev/stdin
{{- else if .Release.IsUpgrade }}
  {{- fail (printf "The Secret %s is missing, and a new one would lock restarted nodes out. Create it again from /secret/cluster-secret of a running pod" $name) }}
{{- else }}
  {{- $data = randBytes 64 | sha256sum | printf "%s\n" | b64enc }}
{{- end }}
{{- with $data }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "gyre.labels" $ | nindent 4 }}
  # The volumes outlive `helm uninstall`, so their secret must too.
  {{- include "gyre.annotations" (list $.Values.commonAnnotations (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
data:
  cluster-secret: {{ quote . }}
{{- end }}
{{- end }}

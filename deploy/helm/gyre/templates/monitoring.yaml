{{- with .Values.monitoring }}
{{- if .enabled }}
{{- $name := include "gyre.name" $ }}
{{- $labels := merge (include "gyre.labels" $ | fromYaml) .labels }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{ toJson $labels }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "gyre.selector" $ | nindent 6 }}
  endpoints:
    - port: health
      interval: 15s
      authorization:
        credentials: { name: {{ quote .tokenSecret }}, key: token }
      # Gyre's label `namespace` must not be replaced by that of Kubernetes.
      honorLabels: true
      relabelings:
        {{- /* The alert rules know the job by the word "gyre". */}}
        - { targetLabel: job, replacement: {{ printf "%s/%s%s" $.Release.Namespace $name (contains "gyre" $name | ternary "" "-gyre") | quote }} }
        # A restarted pod has a new address, but is the same node.
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- if .rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{ toJson $labels }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  {{- /* Installations keep the default among their values, so only another number counts as a choice. */}}
  {{- $reported := "> on (job) gyre:backup_age_max:seconds" }}
  {{- $age := int .backupAgeSeconds }}
  {{- $.Files.Get "alerts.yaml"
    | replace "runbook_url: docs/" (printf "runbook_url: %s/" (trimSuffix "/" .docsUrl))
    | replace $reported (ternary $reported (printf "> %d" $age) (eq $age 93600))
    | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

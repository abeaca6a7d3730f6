{{- $name := include "gyre.name" . }}
{{- range $job := list "backup" "begin" }}
{{- with $.Values.backup }}
{{- if .enabled }}
{{- $begins := eq $job "begin" }}
---
{{- if $begins }}
# Never scheduled. It takes the first point in an empty repository, for a cluster that has been backed up before:
#   kubectl create job first-point --from=cronjob/{{ $name }}-begin
{{- else }}
# Each run adds one restore point.
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-{{ $job }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "gyre.labels" $ | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  schedule: {{ quote .schedule }}
  {{- if $begins }}
  suspend: true
  {{- end }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  jobTemplate:
    spec:
      backoffLimit: 1
      activeDeadlineSeconds: {{ int .deadlineSeconds }}
      template:
        metadata:
          labels:
            {{- include "gyre.ownLabels" $ | nindent 12 }}
            app.kubernetes.io/component: backup
            {{- include "gyre.moreLabels" (list $.Values.commonLabels .podLabels) | nindent 12 }}
          {{- include "gyre.annotations" (list $.Values.commonAnnotations .podAnnotations) | nindent 10 }}
        spec:
          {{- include "gyre.pod" $ | nindent 10 }}
          {{- with .affinity }}
          affinity: {{ toJson . }}
          {{- end }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "gyre.container" $ | nindent 14 }}
              command: [gyre]
              args:
                - backup
                - --cluster
                - {{ quote .repository }}
                {{- if $begins }}
                - --new-repository
                {{- end }}
                {{- with .keep }}
                - {{ printf "--keep=%s" . | quote }}
                {{- end }}
                {{- with .encryptTo }}
                - {{ printf "--encrypt-to=%s" (join "," .) | quote }}
                {{- end }}
              env:
                - { name: GYRE_URL, value: {{ include "gyre.plainUrl" $ | quote }} }
                - name: GYRE_TOKEN
                  valueFrom:
                    secretKeyRef: { name: {{ quote .tokenSecret }}, key: token }
              envFrom:
                - secretRef: { name: {{ quote .credentialsSecret }} }
              resources: {{ toJson .resources }}
              volumeMounts:
                - { name: tmp, mountPath: /tmp }
                {{- range .extraVolumeMounts }}
                - {{ toJson . }}
                {{- end }}
          volumes:
            - name: tmp
              emptyDir: {}
            {{- range .extraVolumes }}
            - {{ toJson . }}
            {{- end }}
{{- end }}
{{- end }}
{{- end }}

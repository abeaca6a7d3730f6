{{- with .Values.backup }}
{{- if .enabled }}
{{- $name := include "gyre.name" $ }}
# Each run adds one restore point.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "gyre.labels" $ | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  schedule: {{ quote .schedule }}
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

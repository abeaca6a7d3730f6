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
            {{- include "gyre.labels" $ | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          {{- include "gyre.pod" $ | nindent 10 }}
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
                - { name: GYRE_URL, value: "http://{{ $name }}:7070" }
                - name: GYRE_TOKEN
                  valueFrom:
                    secretKeyRef: { name: {{ quote .tokenSecret }}, key: token }
              envFrom:
                - secretRef: { name: {{ quote .credentialsSecret }} }
              resources: {{ toJson .resources }}
              volumeMounts:
                - { name: tmp, mountPath: /tmp }
          volumes:
            - name: tmp
              emptyDir: {}
{{- end }}
{{- end }}

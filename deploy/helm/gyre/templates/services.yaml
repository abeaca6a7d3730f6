{{- $name := include "gyre.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
spec:
  selector: {{- include "gyre.selector" . | nindent 4 }}
  ports:
    - { name: clients, port: 7070 }
---
# Gives each node a DNS name even before it is ready, because nodes must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "gyre.labels" . | nindent 4 }}
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "gyre.selector" . | nindent 4 }}
  ports:
    - { name: clients, port: 7070 }
    - { name: peers, port: 7071 }
    - { name: health, port: 7072 }

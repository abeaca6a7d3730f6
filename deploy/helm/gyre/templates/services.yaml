{{- $name := include "gyre.name" . }}
{{- $service := .Values.service | default dict }}
{{- $https := .Values.https | default dict }}
{{- $families := dict }}
{{- range $key, $value := pick $service "ipFamilyPolicy" "ipFamilies" }}
  {{- if $value }}{{ $_ := set $families $key $value }}{{ end }}
{{- end }}
{{- if and (regexMatch "IPv6|DualStack" (toJson $families)) (not .Values.ipv6) }}
  {{- fail "The Services would have IPv6 addresses, on which no pod listens: set ipv6 to true" }}
{{- end }}
{{- $isHttpsOnly := include "gyre.isHttpsOnly" . }}
{{- /* Releases of 0.8.0 have `https.only` among their values. One that served plain clients must choose. */}}
{{- if and $https.only (not $isHttpsOnly) }}
  {{- fail "https.only needs a certificate in https.existingSecret, and excludes https.allowPlain" }}
{{- else if and $isHttpsOnly (hasKey $https "only") (not $https.only) }}
  {{- fail "https.only is false, but a certificate now closes plain HTTP. Set https.only to true, or https.allowPlain to true while clients still use it" }}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations $service.annotations) | nindent 2 }}
spec:
  {{- /* The default is left out, so that an upgrade keeps a type that was set by hand. */}}
  {{- if ne ($service.type | default "ClusterIP") "ClusterIP" }}
  type: {{ $service.type }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- with $families }}{{ toYaml . | nindent 2 }}{{ end }}
  selector: {{- include "gyre.selector" . | nindent 4 }}
  ports:
    {{- if not $isHttpsOnly }}
    - { name: clients, port: 7070 }
    {{- end }}
    {{- if $https.existingSecret }}
    - { name: https, port: {{ $https.servicePort | default 443 | int }}, targetPort: https }
    {{- end }}
{{- if $isHttpsOnly }}
---
# For the backup job, which could not verify a certificate for a public name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-plain
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  {{- with $families }}{{ toYaml . | nindent 2 }}{{ end }}
  selector: {{- include "gyre.selector" . | nindent 4 }}
  ports:
    - { name: clients, port: 7070 }
{{- end }}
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
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  clusterIP: None
  {{- with $families }}{{ toYaml . | nindent 2 }}{{ end }}
  publishNotReadyAddresses: true
  selector: {{- include "gyre.selector" . | nindent 4 }}
  ports:
    - { name: clients, port: 7070 }
    - { name: peers, port: 7071 }
    - { name: health, port: 7072 }
    {{- with include "gyre.namedMemberPorts" (list . "port") }}{{ trim . | nindent 4 }}{{ end }}

{{/* `helm upgrade --reuse-values` brings no new defaults, so values that were added after the installation may be missing: write (.Values.a).b */}}

{{- define "gyre.app" -}}
{{ .Values.nameOverride | default "gyre" }}
{{- end }}

{{/* The names of a CronJob's pods limit its length. */}}
{{- define "gyre.name" -}}
{{- $app := include "gyre.app" . -}}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name $app) (contains $app .Release.Name)) -}}
{{- if gt (len $name) 45 }}{{ fail (printf "The name %s has more than 45 characters: choose a shorter release name, or set fullnameOverride" $name) }}{{ end -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" $name) }}{{ fail (printf "The name %s cannot name a Service: choose a release name that starts with a letter and has no dot, or set fullnameOverride" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "gyre.selector" -}}
app.kubernetes.io/name: {{ include "gyre.app" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end }}

{{- define "gyre.ownLabels" -}}
app.kubernetes.io/name: {{ include "gyre.app" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "gyre.labels" -}}
{{ include "gyre.ownLabels" . }}
{{- include "gyre.moreLabels" (list .Values.commonLabels) }}
{{- end }}

{{/* Takes a list of maps of the user's labels, of which later ones win. */}}
{{- define "gyre.moreLabels" -}}
{{- $labels := dict }}
{{- range . }}{{ range $key, $value := . }}{{ $_ := set $labels $key $value }}{{ end }}{{ end }}
{{- range $key, $value := $labels }}
  {{- if regexMatch "^app.kubernetes.io/(name|instance|component|version|managed-by)$" $key }}
    {{- fail (printf "The label %s is set by the chart: choose another one" $key) }}
  {{- end }}
{{ quote $key }}: {{ quote $value }}
{{- end }}
{{- end }}

{{/* Takes a list of maps, of which later ones win. */}}
{{- define "gyre.annotations" -}}
{{- $annotations := dict }}
{{- range . }}{{ range $key, $value := . }}{{ $_ := set $annotations $key $value }}{{ end }}{{ end }}
{{- if hasKey $annotations "gyre/shrink-to" }}
  {{- fail "The annotation gyre/shrink-to cannot be a value, because a rollback would repeat it: use kubectl annotate" }}
{{- end }}
{{- with $annotations }}annotations: {{ toJson . }}{{ end }}
{{- end }}

{{/* Takes the default fields and the user's. Sprig's `merge` would ignore a user's false or 0. */}}
{{- define "gyre.securityContext" -}}
{{- $context := first . }}
{{- range $key, $value := last . }}{{ $_ := set $context $key $value }}{{ end -}}
securityContext: {{ toJson $context }}
{{- end }}

{{- define "gyre.serviceAccountName" -}}
{{ .Values.serviceAccountName | default ((.Values.serviceAccount).create | default false | ternary (include "gyre.name" .) "") }}
{{- end }}

{{/* Not empty if clients get HTTPS, and no plain HTTP. */}}
{{- define "gyre.isHttpsOnly" -}}
{{ if and (.Values.https).existingSecret (not (.Values.https).allowPlain) }}true{{ end }}
{{- end }}

{{/* Plain HTTP to the nodes that are ready. */}}
{{- define "gyre.plainUrl" -}}
http://{{ include "gyre.name" . }}{{ if include "gyre.isHttpsOnly" . }}-plain{{ end }}:7070
{{- end }}

{{- define "gyre.secretName" -}}
{{ .Values.clusterSecret.existingSecret | default (printf "%s-cluster-secret" (include "gyre.name" .)) }}
{{- end }}

{{/* What the pods of the nodes and of the backup have in common. */}}
{{- define "gyre.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with include "gyre.serviceAccountName" . }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.platformAssignsIds }}
  {{- $context = merge $context (dict "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000) }}
{{- end }}
{{ include "gyre.securityContext" (list $context .Values.podSecurityContext) }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "gyre.image" -}}
{{- $repository := required "Set image.repository: no image is published, so build one from the released files" .repository -}}
{{- /* A colon before the last slash is a registry's port. After NAME@sha256, the digest follows as the tag. */ -}}
{{- if not (regexMatch "^[^@]*:[^@]*$|@.*:" (base $repository)) -}}
  {{ $repository }}:{{ .tag | default .version }}
{{- else if .tag -}}
  {{ fail (printf "image.repository %s has a tag or a digest, and image.tag is %s: remove one of them" $repository .tag) }}
{{- else -}}
  {{ $repository }}
{{- end }}
{{- end }}

{{- define "gyre.container" -}}
image: {{ include "gyre.image" (merge (dict "version" .Chart.AppVersion) .Values.image) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{ include "gyre.securityContext" (list $context .Values.securityContext) }}
{{- end }}

{{/* The user's affinity, and a term that keeps the nodes' pods off each other's hosts. */}}
{{- define "gyre.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $selector := dict "matchLabels" (include "gyre.selector" . | fromYaml) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- if ne (.Values.hostSpread | default "preferred") "required" }}
  {{- $key = "preferredDuringSchedulingIgnoredDuringExecution" }}
  {{- $term = dict "weight" 100 "podAffinityTerm" $term }}
{{- end }}
{{- $_ := set $anti $key (append (get $anti $key | default list) $term) }}
{{- set $affinity "podAntiAffinity" $anti | toJson }}
{{- end }}

{{/* The members' own ports, as a JSON list. Takes the first member's port and the number of members. */}}
{{- define "gyre.memberPorts" -}}
{{- $ports := list }}
{{- range until (int (last .)) }}{{ $ports = append $ports (add (first $) (mul . 100)) }}{{ end }}
{{- toJson $ports }}
{{- end }}

{{/* Named ports of the members, beyond those of a single node. Takes the root and the key for a port's number. */}}
{{- define "gyre.namedMemberPorts" -}}
{{- $values := (first .).Values }}
{{- $firsts := dict "clients" 7170 "peers" 7071 }}
{{- if ($values.https).existingSecret }}{{ $_ := set $firsts "https" 7543 }}{{ end }}
{{- range $name, $first := $firsts }}
  {{- range $index, $port := include "gyre.memberPorts" (list $first ($values.cores | default 0)) | fromJsonArray }}
    {{- if ne (int $port) 7071 }}
- { name: {{ $name }}-{{ $index }}, {{ last $ }}: {{ int $port }} }
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The `ports` of a NetworkPolicy. Takes a list of the shared ports, and the arguments of gyre.memberPorts. */}}
{{- define "gyre.policyPorts" -}}
{{- $ports := list }}
{{- range concat (first .) (include "gyre.memberPorts" (rest .) | fromJsonArray) }}
  {{- $ports = append $ports (dict "port" (int .)) }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* The value `resources` is for one core. */}}
{{- define "gyre.resources" -}}
{{- $cores := int (.Values.cores | default 1) }}
{{- $resources := .Values.resources | default dict | deepCopy }}
{{- range $amounts := ternary (pick $resources "requests" "limits") dict (gt $cores 1) }}
  {{- range $name, $amount := pick ($amounts | default dict) "cpu" "memory" }}
    {{- $text := kindIs "string" $amount | ternary $amount (toJson $amount) }}
    {{- $number := regexFind "^[0-9.]+" $text }}
    {{- $_ := set $amounts $name (printf "%s%s" (mulf $number $cores | toJson) (trimPrefix $number $text)) }}
  {{- end }}
{{- end }}
{{- toJson $resources }}
{{- end }}

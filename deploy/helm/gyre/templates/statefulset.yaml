{{- $name := include "gyre.name" . }}
{{- $domain := .Values.advertiseDomain | default (printf "%s-nodes" $name) }}
{{- $seeds := list (printf "http://%s-0.%s:7071" $name $domain) (printf "http://%s-1.%s:7071" $name $domain) }}
{{- /* No more than three, so that scaling above that neither changes the list nor restarts a pod. */}}
{{- $founderCount := min 3 (int .Values.replicas) }}
{{- $founders := list }}
{{- if and .Values.createCluster (not .Values.join) }}
  {{- range until (int $founderCount) }}{{ $founders = append $founders (printf "http://%s-%d.%s:7071" $name . $domain) }}{{ end }}
{{- end }}
{{- $host := .Values.ipv6 | default false | ternary "[::]" "0.0.0.0" }}
{{- $httpsSecret := (.Values.https).existingSecret }}
{{- $env := dict
  "GYRE_JOIN" (concat $seeds .Values.join | join ",")
  "GYRE_BOOTSTRAP_EXPECT" $founderCount
  "GYRE_REGION" .Values.region
  "GYRE_DATA" "/data/gyre"
  "GYRE_CLUSTER_SECRET_FILE" "/secret/cluster-secret"
  "GYRE_LISTEN" (printf "%s:7070" $host)
  "GYRE_PEER_LISTEN" (printf "%s:7071" $host)
  "GYRE_HEALTH_LISTEN" (printf "%s:7072" $host)
  "GYRE_ADVERTISE" (printf "http://$(POD_NAME).%s:7070" $domain)
  "GYRE_ADVERTISE_PEER" (printf "http://$(POD_NAME).%s:7071" $domain)
  "GYRE_INSECURE_ALLOW_ANONYMOUS" .Values.allowAnonymous
}}
{{- if not (hasKey (.Values.env | default dict) "GYRE_AUTO_REPLACE") }}
  {{- $_ := set $env "GYRE_AUTO_REPLACE" true }}
{{- end }}
{{- if .Values.peerTls.existingSecret }}
  {{- $env = merge $env (dict "GYRE_PEER_CERT" "/tls/tls.crt" "GYRE_PEER_KEY" "/tls/tls.key" "GYRE_PEER_CA" "/tls/ca.crt") }}
{{- end }}
{{- if eq (toString .Values.peerTls.enabled) "false" }}
  {{- if or .Values.peerTls.auto .Values.peerTls.existingSecret }}{{ fail "peerTls.enabled is false: remove peerTls.auto and peerTls.existingSecret" }}{{ end }}
  {{- $_ := set $env "GYRE_PEER_TLS" "off" }}
{{- else if .Values.peerTls.auto }}
  {{- $_ := set $env "GYRE_PEER_TLS" "auto" }}
{{- end }}
{{- if $httpsSecret }}
  {{- $env = merge $env (dict "GYRE_HTTPS_CERT" "/https/tls.crt" "GYRE_HTTPS_KEY" "/https/tls.key" "GYRE_HTTPS_LISTEN" (printf "%s:7443" $host)) }}
{{- end }}
{{- $cores := int (.Values.cores | default 0) }}
{{- $ofCores := dict }}
{{- if $cores }}
  {{- $env = merge $env (dict "GYRE_CORES" $cores "GYRE_MEMBER_PORT_STEP" 100) }}
  {{- /* Pods of other regions have the same names. */}}
  {{- if not (hasKey (.Values.env | default dict) "GYRE_MACHINE") }}
    {{- if gt (len (print $name .Values.region)) 58 }}{{ fail "A pod's name and the region are too long for a machine's label: set env.GYRE_MACHINE, as to $(POD_NAME)-eu" }}{{ end }}
    {{- $_ := set $env "GYRE_MACHINE" (printf "$(POD_NAME)-%s" .Values.region) }}
  {{- end }}
  {{- $ofCores = dict "gyre/cores" (toString $cores) }}
{{- end }}
{{- if $founders }}
  {{- $_ := set $env "GYRE_FOUNDERS" (join "," $founders) }}
  {{- $_ := set $env "GYRE_JOIN" "" }}
{{- end }}
{{- range $key, $value := .Values.env }}
  {{- if or (hasKey $env $key) (has $key (list "GYRE_FOUNDERS" "GYRE_CORES")) }}{{ fail (printf "env.%s is set by the chart: see values.yaml" $key) }}{{ end }}
  {{- /* A large number would be printed with an exponent. */}}
  {{- $_ := set $env $key (ternary (int64 $value) $value (kindIs "float64" $value)) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
  {{- include "gyre.annotations" (list $.Values.commonAnnotations) | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ int .Values.replicas }}
  # A node may need the others to become ready, so none waits for another to start. Updates still go one by one.
  podManagementPolicy: Parallel
  # Lets the others hear of a restarted node before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "gyre.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "gyre.selector" . | nindent 8 }}
        {{- include "gyre.moreLabels" (list .Values.commonLabels .Values.podLabels) | nindent 8 }}
      {{- include "gyre.annotations" (list .Values.commonAnnotations .Values.podAnnotations $ofCores) | nindent 6 }}
    spec:
      {{- include "gyre.pod" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      affinity: {{ include "gyre.affinity" . }}
      # Longer than preStop and the 15 s that a node may take to drain its connections and commit.
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ eq .Values.zoneSpread "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- include "gyre.selector" . | nindent 14 }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "gyre.selector" . | nindent 14 }}
      containers:
        - name: gyre
          {{- include "gyre.container" . | nindent 10 }}
          command: [sh, -c]
          args:
            - |
              export GYRE_ZONE="${GYRE_ZONE:-`echo "${POD_ZONE:-$POD_NAME}" | tr 'A-Z._' 'a-z--'`}"
              export GYRE_HOST_NAME="${GYRE_HOST_NAME:-$POD_HOST}"
              exec gyre serve
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_HOST
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
            # Since version 1.35, Kubernetes copies this label from the machine to the pod.
            - name: POD_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            {{- range $key, $value := $env }}
            - { name: {{ $key }}, value: {{ quote $value }} }
            {{- end }}
          ports:
            - { name: clients, containerPort: 7070 }
            - { name: peers, containerPort: 7071 }
            - { name: health, containerPort: 7072 }
            {{- if $httpsSecret }}
            - { name: https, containerPort: 7443 }
            {{- end }}
            {{- with include "gyre.namedMemberPorts" (list . "containerPort") }}{{ trim . | nindent 12 }}{{ end }}
          # Keep serving until every machine has removed the pod from the Service, which happens alongside the stop.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          # /livez also responds during a long check or repair of the database.
          startupProbe:
            httpGet: { path: /livez, port: health }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: health }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: health }
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ include "gyre.resources" . }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.peerTls.existingSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- if $httpsSecret }}
            # The whole Secret, because Kubernetes does not renew a file that is mounted with subPath.
            - { name: https, mountPath: /https, readOnly: true }
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: secret
          secret: { secretName: {{ include "gyre.secretName" . | quote }}, defaultMode: 0440 }
        - name: tmp
          emptyDir: {}
        {{- with .Values.peerTls.existingSecret }}
        - name: tls
          secret: { secretName: {{ quote . }}, defaultMode: 0440 }
        {{- end }}
        {{- with $httpsSecret }}
        - name: https
          secret: { secretName: {{ quote . }}, defaultMode: 0440 }
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote .Values.storage.size }} }

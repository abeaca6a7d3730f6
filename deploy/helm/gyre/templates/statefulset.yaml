{{- $name := include "gyre.name" . }}
{{- $domain := .Values.advertiseDomain | default (printf "%s-nodes" $name) }}
{{- $seeds := list (printf "http://%s-0.%s:7071" $name $domain) (printf "http://%s-1.%s:7071" $name $domain) }}
{{- $shrinkTo := .Values.guard.shrinkTo }}
{{- if and $shrinkTo (ne (int $shrinkTo) (int .Values.replicas)) }}
  {{- fail "guard.shrinkTo differs from replicas: it confirms one change only, so remove it" }}
{{- end }}
{{- $env := dict
  "GYRE_JOIN" (concat $seeds .Values.join | join ",")
  "GYRE_BOOTSTRAP_EXPECT" "1"
  "GYRE_REGION" .Values.region
  "GYRE_DATA" "/data/gyre"
  "GYRE_CLUSTER_SECRET_FILE" "/secret/cluster-secret"
  "GYRE_LISTEN" "0.0.0.0:7070"
  "GYRE_PEER_LISTEN" "0.0.0.0:7071"
  "GYRE_HEALTH_LISTEN" "0.0.0.0:7072"
  "GYRE_ADVERTISE" (printf "http://$(POD_NAME).%s:7070" $domain)
  "GYRE_ADVERTISE_PEER" (printf "http://$(POD_NAME).%s:7071" $domain)
  "GYRE_INSECURE_ALLOW_ANONYMOUS" .Values.allowAnonymous
}}
{{- if .Values.peerTls.existingSecret }}
  {{- $env = merge $env (dict "GYRE_PEER_CERT" "/tls/tls.crt" "GYRE_PEER_KEY" "/tls/tls.key" "GYRE_PEER_CA" "/tls/ca.crt") }}
{{- end }}
{{- range $key, $value := .Values.env }}
  {{- if hasKey $env $key }}{{ fail (printf "env.%s is set by the chart: see values.yaml" $key) }}{{ end }}
  {{- /* A large number would be printed with an exponent. */}}
  {{- $_ := set $env $key (ternary (int64 $value) $value (kindIs "float64" $value)) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "gyre.labels" . | nindent 4 }}
  {{- with $shrinkTo }}
  annotations:
    gyre/shrink-to: {{ int . | quote }}
  {{- end }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ int .Values.replicas }}
  # Start one node at a time: the first creates the cluster, and the others join it.
  podManagementPolicy: OrderedReady
  # Lets the others hear of a restarted node before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "gyre.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "gyre.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "gyre.pod" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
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
              {{- if and .Values.createCluster (not .Values.join) }}
              # If there is a second pod, the cluster exists.
              if [ "$POD_NAME" = {{ $name }}-0 ] && ! getent hosts {{ $name }}-1.{{ $name }}-nodes >/dev/null; then
                export GYRE_JOIN=
              fi
              {{- end }}
              exec gyre serve
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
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
          # Keep serving until every machine has removed the pod from the Service, which happens alongside the stop.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          # Reading a large database after a crash takes a while.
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
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.peerTls.existingSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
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

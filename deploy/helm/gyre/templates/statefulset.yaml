{{- $name := include "gyre.name" . }}
{{- $domain := .Values.advertiseDomain | default (printf "%s-nodes" $name) }}
{{- $seeds := list (printf "http://%s-0.%s:7071" $name $domain) (printf "http://%s-1.%s:7071" $name $domain) }}
{{- $env := dict
  "GYRE_JOIN" (concat $seeds .Values.join | join ",")
  "GYRE_BOOTSTRAP_EXPECT" (min 3 (int .Values.replicas))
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
              # If any node responds at the Service, even with a refusal, the cluster exists.
              if [ "$POD_NAME" = {{ $name }}-0 ]; then
                case `gyre status --url "$SERVICE_URL" 2>&1` in
                  *"Cannot reach"*) export GYRE_JOIN= ;;
                esac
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
            - { name: SERVICE_URL, value: "http://{{ $name }}:7070" }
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

# A template for three nodes in one region. deploy/README.md says how to start it, and how to add regions.
# Every request needs an access token. This creates the first:
#
#   kubectl exec gyre-0 -- gyre token create operator --allow admin > operator-token

apiVersion: v1
kind: Service
metadata:
  name: gyre
  labels: { app: gyre }
spec:
  selector: { app: gyre }
  ports:
    - { name: clients, port: 7070 }
---
# Gives each node a DNS name even before it is ready, because nodes must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: gyre-nodes
  labels: { app: gyre }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: gyre }
  ports:
    - { name: clients, port: 7070 }
    - { name: peers, port: 7071 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gyre
  labels: { app: gyre }
spec:
  serviceName: gyre-nodes
  # Change the number of nodes only here, because `kubectl apply` resets any other change. Do not remove the line: that
  # leaves one node. Before you lower the number, the nodes must leave the cluster: see deploy/README.md.
  replicas: 3
  # A node may need the others to become ready, so none waits for another to start. Updates still go one by one.
  podManagementPolicy: Parallel
  # Lets the others hear of a restarted node before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels: { app: gyre }
  template:
    metadata:
      labels: { app: gyre }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Longer than preStop and the 15 s that a node may take to drain its connections and commit.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Pods avoid each other's hosts. If they cannot, they share one, and `gyre doctor` warns: see deploy/README.md.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: gyre }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: gyre }
      containers:
        - name: gyre
          image: gyre
          # In the image, runtimes/node.ts is a link to the bundle.
          command: [sh, -c]
          args:
            - |
              exec node --min-semi-space-size=16 --max-semi-space-size=16 --v8-pool-size=1 runtimes/node.ts serve
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: GYRE_HOST_NAME
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
            # These create the cluster together, and only if all their volumes are empty. Keep the list as you grow.
            - name: GYRE_FOUNDERS
              value: http://gyre-0.gyre-nodes:7071,http://gyre-1.gyre-nodes:7071,http://gyre-2.gyre-nodes:7071
            # Peer URLs of nodes in other regions. With any, no pod creates a cluster.
            - { name: GYRE_JOIN, value: "" }
            # A pod that has lost its volume takes its old place, and copies its data from the others.
            - { name: GYRE_AUTO_REPLACE, value: "true" }
            - { name: GYRE_REGION, value: eu }
            - { name: GYRE_ZONE, value: $(POD_NAME) }
            - { name: GYRE_DATA, value: /data/gyre }
            - { name: GYRE_CLUSTER_SECRET_FILE, value: /secret/cluster-secret }
            - { name: GYRE_LISTEN, value: "0.0.0.0:7070" }
            - { name: GYRE_PEER_LISTEN, value: "0.0.0.0:7071" }
            - { name: GYRE_HEALTH_LISTEN, value: "0.0.0.0:7072" }
            - { name: GYRE_ADVERTISE, value: "http://$(POD_NAME).gyre-nodes:7070" }
            - { name: GYRE_ADVERTISE_PEER, value: "http://$(POD_NAME).gyre-nodes:7071" }
          ports:
            - { name: clients, containerPort: 7070 }
            - { name: peers, containerPort: 7071 }
            - { name: health, containerPort: 7072 }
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
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secret
          secret: { secretName: gyre-cluster-secret, defaultMode: 0440 }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
---
# Draining machines evicts one node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gyre
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: gyre }
---
# Admits client pods with the label `gyre-client: "true"`. Needs a network plugin that enforces NetworkPolicy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: gyre
spec:
  podSelector:
    matchLabels: { app: gyre }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { gyre-client: "true" }
      ports:
        - { port: 7070 }
    - from:
        - podSelector:
            matchLabels: { app: gyre }
      ports:
        - { port: 7070 }
        - { port: 7071 }
    - ports:
        - { port: 7072 }

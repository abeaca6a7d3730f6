# docs/operations/kubernetes.md explains how to install, grow, shrink and join regions.

# For `condition: gyre.enabled` in a parent chart. This chart does not read it.
enabled: true
# Never change these after the install: the pods would get new, empty volumes.
# Replaces `gyre` in the objects' names and in the label app.kubernetes.io/name.
nameOverride: ""
# Replaces the objects' whole name, which is otherwise RELEASE-gyre, or RELEASE if that contains `gyre`.
fullnameOverride: ""

image:
  # Required, because no image is published. Build one from the released files. It may end with a tag or a digest.
  repository: ""
  # Default: the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# Before you lower this, the highest-numbered nodes must leave the cluster.
replicas: 3
region: main
# The members in each pod, one for each core (docs/operations/cores.md). With 0, a pod is one process.
# Once it was above 1, lower it to 1 at most, and not to 0.
cores: 0

# Lets the first three pods create a cluster if all their volumes are empty. Set it to false once the cluster exists.
createCluster: true
# Peer URLs of nodes in other Kubernetes clusters. With any, no pod creates a cluster.
join: []
# Other nodes reach a pod at POD.advertiseDomain. Default: the headless Service, which works in this namespace only.
advertiseDomain: ""

clusterSecret:
  # A Secret with the key `cluster-secret`. Without it, `helm install` generates one, but `helm template` does not.
  existingSecret: ""

# True lets requests in without an access token.
allowAnonymous: false

peerTls:
  # Nodes use TLS between them, with certificates derived from the cluster secret. False sends their traffic in plaintext.
  enabled: true
  # True never accepts plaintext. Otherwise a cluster accepts it while a member is too old for TLS, or has it turned off.
  auto: false
  # A Secret with `tls.crt`, `tls.key` and `ca.crt`, as cert-manager writes it, in place of the derived certificates.
  existingSecret: ""

https:
  # A Secret of the type kubernetes.io/tls. It turns on HTTPS for clients. A renewal needs no restart.
  existingSecret: ""
  servicePort: 443
  # With a certificate, only the backup job may use plain HTTP. True keeps it for all, while clients move to HTTPS.
  allowPlain: false

# Listens on IPv6 as well as IPv4. Needed where pods have only IPv6 addresses.
ipv6: false

service:
  # ClusterIP, NodePort or LoadBalancer. Give the last two a certificate, in `https.existingSecret`.
  type: ClusterIP
  annotations: {}
  loadBalancerSourceRanges: []
  # These two also apply to the headless Service. Default: the primary family of the Kubernetes cluster.
  ipFamilyPolicy: ""
  ipFamilies: []

# Further options of `gyre serve`, such as `GYRE_CACHE_BYTES: 512MiB`.
env: {}

# Kubernetes allows no change to these after the install.
storage:
  size: 20Gi
  className: ""

# For each of `cores`: with 4, a pod gets four times this.
resources:
  requests: { cpu: "1", memory: 512Mi }
  limits: { memory: 2Gi }

# `required` leaves a pod pending rather than crowd a zone. It needs a zone label on the machines.
zoneSpread: preferred
# Pods avoid each other's hosts. With too few hosts, `preferred` lets pods share one, whose loss may then take
# acknowledged writes with it, and `required` leaves a pod pending.
hostSpread: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""

# For the nodes' pods. The backup job has its own, under `backup`.
affinity: {}
podLabels: {}
podAnnotations: {}
extraVolumes: []
extraVolumeMounts: []

# For every object and pod, except the volume claims, whose template cannot change.
commonLabels: {}
commonAnnotations: {}

# True leaves out user, group and fsGroup 1000, as OpenShift requires.
platformAssignsIds: false
# Each field replaces the chart's, which meet the Pod Security Standard `restricted`. They apply to the backup job too.
podSecurityContext: {}
securityContext: {}

# The account of all pods. It needs no rights, and its token is not mounted.
serviceAccountName: ""
serviceAccount:
  # Creates the account. Without serviceAccountName, it is named like the StatefulSet.
  create: false
  annotations: {}

guard:
  # Rejects a change that would take nodes or their supervisor away. Needs Kubernetes 1.30, and the right to create cluster-wide objects.
  enabled: true

networkPolicy:
  enabled: true
  # Who may reach the client port, as `from` of a NetworkPolicy. Default: everyone, or with `allowAnonymous` only pods
  # with the label `gyre-client: "true"`.
  clientsFrom: []
  # Who may reach the peer port besides this release's pods: the nodes of other regions.
  peersFrom: []

# Needs the Prometheus Operator.
monitoring:
  enabled: false
  # A Secret whose key `token` has the right `metrics`.
  tokenSecret: ""
  # The rules cover every Gyre cluster that a Prometheus scrapes, so one release should have them.
  rules: true
  # The labels by which your Prometheus selects ServiceMonitors and PrometheusRules.
  labels: {}
  # Where you serve the folder `docs`, for the links in alerts.
  docsUrl: docs
  # GyreBackupStale fires when the last backup is older than this. At 93600, an interval that backups report comes first.
  backupAgeSeconds: 93600

backup:
  enabled: false
  # s3://BUCKET/PREFIX. If it is empty and the cluster has had any backup, take its first point with
  # `kubectl create job first-point --from=cronjob/NAME-begin`.
  repository: ""
  schedule: "*/15 * * * *"
  keep: 30d
  # A run that takes longer is stopped, because it would block all later ones.
  deadlineSeconds: 21600
  # Public keys of age. Without any, backups are not encrypted.
  encryptTo: []
  # A Secret whose key `token` has the right `backup`.
  tokenSecret: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and if needed AWS_REGION and AWS_ENDPOINT_URL.
  credentialsSecret: ""
  affinity: {}
  podLabels: {}
  # Switch a mesh's sidecar off here if it would keep the job from ending.
  podAnnotations: {}
  extraVolumes: []
  extraVolumeMounts: []
  resources:
    requests: { cpu: 100m, memory: 512Mi }
    limits: { memory: 1Gi }

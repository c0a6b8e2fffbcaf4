# docs/deployment/kubernetes.md explains installation, scaling and upgrades.

image:
  repository: cairn
  # Defaults to the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # For example [{name: registry}].
  pullSecrets: []

# The name of the service and the StatefulSet. Defaults to RELEASE-cairn, or RELEASE if that contains "cairn".
fullnameOverride: ""

# 1 for a single server, or at least 3 for a cluster.
replicas: 1
# An upgrade that would remove servers fails unless this is true. Drain the servers first.
allowScaleDown: false
# An upgrade that would restart a healthy server while another one is down fails unless this is true. Set it only for a
# repair, because the cluster can go offline.
allowDegradedUpgrade: false

# The chart generates no secrets, because tools such as Argo CD render it again at every sync.
rootAccessKey: ""
rootSecretKey: ""
# Admits servers to a cluster. At least 32 characters: openssl rand -hex 32
clusterSecret: ""
# Optional. Lets Prometheus see the names of buckets and accounts.
metricsToken: ""
# Replaces the four values above with a secret that has the keys access-key and secret-key, cluster-secret for a
# cluster, and optionally metrics-token.
existingSecret: ""

# A job applies these three lists at every installation and upgrade. Removing an entry deletes nothing.
buckets: []
#  - {name: photos, versioning: true}
#  - {name: media, anonymous: read, cors: [{AllowedOrigins: ["https://app.example"], AllowedMethods: [GET]}]}
#  - {name: audit, object_lock: true, retention: {mode: GOVERNANCE, days: 30}}
policies: []
#  - name: photos
#    statements:
#      - {Effect: Allow, Action: "s3:*", Resource: ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]}
# The name of a user is also its access key.
users: []
#  - {name: gallery, secretKey: correct-horse, policies: [photos]}
#  - {name: backup, existingSecret: backup, existingSecretKey: secret-key, policies: [readwrite]}

# Kubernetes does not allow changes to these values after the installation.
persistence:
  size: 100Gi
  # Defaults to the default storage class. A cluster works best with local disks.
  storageClass: ""
  # Cairn treats each volume as a disk that fails independently.
  volumesPerServer: 1
  # A single server can use the root of this claim instead of a new volume. For the claim of a MinIO, add --from-minio
  # to extraArgs.
  existingClaim: ""

# Cairn sizes its caches and buffers from the memory limit. Kubernetes sets the memory request to the limit.
resources:
  requests: {cpu: 250m}
  limits: {memory: 2Gi}

# "required" puts every server on a different node. Use "preferred" only for trials: servers that share a node are
# lost together.
antiAffinity: required
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# The pause in a rolling update after a server has become ready.
minReadySeconds: 0

# Lets node drains evict only one server of a cluster at a time.
podDisruptionBudget:
  enabled: true

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# The service has S3 on port 9000 and the web console on port 9001.
service:
  type: ClusterIP
  annotations: {}

console:
  enabled: true

# HTTPS in the pods.
tls:
  # A secret with tls.crt and tls.key. Cairn reloads a renewed certificate without a restart.
  existingSecret: ""
  # The key of the CA certificate in that secret, or "" for a publicly trusted certificate.
  caKey: ca.crt
  # A name in the certificate that resolves to the service. Defaults to SERVICE.NAMESPACE.svc.
  serverName: ""

ingress:
  enabled: false
  className: ""
  annotations: {}
  # The host name for S3.
  host: ""
  # Optional. The web console needs a host name of its own, and HTTPS.
  consoleHost: ""
  # A secret with a certificate for both names.
  tlsSecret: ""

# Lets only the servers reach the cluster ports.
networkPolicy:
  enabled: false
  # The peers that may reach S3, the metrics and the console, as in the field "from" of a policy. Defaults to everyone.
  clients: []

# These two resources need the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
  # Set this if existingSecret has the key metrics-token.
  useExistingToken: false
prometheusRule:
  # --set-file prometheusRule.rules=monitoring/prometheus-alerts.yaml
  rules: ""
  labels: {}

# Further options of `cairn server`, such as --encrypt, and the variables and files that they need.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

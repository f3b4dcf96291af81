# README.md describes these values, with examples.

# Name of the objects and of the cluster. Another name is another cluster, with new volumes.
fullnameOverride: ""
# For all objects. The labels are also for all pods.
commonLabels: {}
commonAnnotations: {}

image:
  repository: flotilla
  # By default the appVersion of the chart.
  tag: ""
  # As in sha256:HEX. It takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Number of nodes, at least 3. Further nodes get their share of the replicas automatically. 1 is for previews, and cannot change later.
replicas: 3
# Confirms that the nodes which a lower number removes have been drained, and turns off the hook that checks this.
allowScaleDown: false

# The limit and the request of each pod. A node sizes its caches and buffers from it.
memory: 2Gi
# The request of each pod.
cpu: 500m
# There is no limit by default, because throttling delays heartbeats.
cpuLimit: ""

storage:
  # Kubernetes does not allow changes of size and className after the installation.
  size: 20Gi
  # By default the default class of the cluster.
  className: ""
  # What happens to the volumes when the release is uninstalled: Retain or Delete.
  whenDeleted: Retain
  # A second volume for the journal, such as 8Gi. It halves the writes to the first. By default there is none.
  journalSize: ""
  # By default className.
  journalClassName: ""

# Settings of the nodes, by their names in docs/configuration.md, such as `log.level: debug`.
settings: {}

# Time for which a deleted pod waits until its node can be stopped without a pause of writes. Then it stops in any case.
stopWaitSeconds: 60
disruptionBudget: true

# Whether pods may share a machine: never (required), or only if there is no other one (preferred).
antiAffinity: required
# These two are as in a pod, and add to antiAffinity and zones.
affinity: {}
topologySpreadConstraints: []
zones:
  # Spreads the pods over the zones, and sets node.zone. Needs Kubernetes 1.35, which copies the zone to the labels of a pod.
  enabled: false

tls:
  # With it, all ports accept TLS only. Node N needs the Secret PREFIX-N with tls.crt, tls.key and ca.crt.
  secretPrefix: ""
  # Number of such Secrets that the pods look for. Growth up to this number restarts no pod.
  nodesMax: 9
  # Secret whose entry ca.crt has the trusted authorities. By default that of node 1.
  caSecretName: ""
  certManager:
    # Turns TLS on, with a Certificate for each node.
    enabled: false
    # name, kind and group of an issuer. By default the release gets an authority of its own.
    issuerRef: {}
    # Further names by which clients reach a node. {id} stands for its id.
    dnsNames: []
    durationHours: 2160
auth:
  # Secret with the entry `key` from `flotilla key generate`. With it, callers must authenticate.
  secretName: ""
secrets:
  # Secret with the entry `key`, for the setting secrets.key_file.
  keySecretName: ""
  # Secret whose entries subscriptions and connectors can use as file:NAME.
  filesSecretName: ""

archive:
  # Bucket for continuous backup and tiered storage, as in s3://BUCKET/PREFIX?region=REGION. gs:// and az:// work too.
  url: ""
  # Secret with the entries AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AZURE_STORAGE_ACCOUNT_KEY.
  secretName: ""

kafka:
  # Port 9092, for clients in Kubernetes.
  enabled: true
  # Port 8083, with Kafka Connect's REST interface.
  connect: false
  # Port 8081, with the REST interface of the schema registry.
  registry: true
  # One Service for each node, for clients outside.
  external:
    enabled: false
    # LoadBalancer or NodePort.
    type: LoadBalancer
    # Name by which clients reach a node. {id} stands for its id, here and in the annotations.
    host: ""
    # Port of each load balancer.
    port: 9094
    # With NodePort, the port of node 1. The other nodes have the following ports.
    firstNodePort: 30901
    annotations: {}
    # Only with LoadBalancer.
    sourceRanges: []

# The Service for clients.
service:
  # ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  labels: {}
  annotations: {}
  # These two need NodePort or LoadBalancer. Node ports are set by name, as in `http: 30402`.
  nodePorts: {}
  externalTrafficPolicy: ""
  # These two need LoadBalancer.
  loadBalancerClass: ""
  sourceRanges: []
  # These two apply to all Services. A cluster with only IPv6 needs neither.
  ipFamilyPolicy: ""
  ipFamilies: []

# For the HTTP port, with the console.
ingress:
  enabled: false
  hosts: []
  className: ""
  # Secret with the certificate for the hosts.
  tlsSecretName: ""
  annotations: {}

# Lets only the nodes reach the peer port, which trusts every connection unless TLS is on.
networkPolicy: true
networkRules:
  # Peers of a NetworkPolicy. With any, only these and the pods of the release reach the ports for clients.
  clients: []
  # Egress rules of a NetworkPolicy. With any, the nodes reach only these, each other and DNS.
  egress: []

monitoring:
  # These two need the Prometheus Operator.
  podMonitor: false
  rules: false
  # Labels by which your Prometheus selects them.
  labels: {}
  # Secret with the entry `key` from `flotilla key generate`. With it, /metrics requires this key.
  keySecretName: ""
  # A ConfigMap for each dashboard, for the sidecar of Grafana.
  dashboards: false
  dashboardLabels:
    grafana_dashboard: "1"

# User and group of the nodes. Set it to false if the platform assigns them, as OpenShift does.
userId: 7400
clusterDomain: cluster.local
nodeSelector: {}
tolerations: []
priorityClassName: ""
# An existing ServiceAccount for the nodes, for example with a role for the archive.
serviceAccountName: ""
# For the pods of the nodes and of the jobs.
podLabels: {}
podAnnotations: {}
# Overrides for the pods of the jobs, for example to turn off a sidecar.
jobs:
  podLabels: {}
  podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Another value for the defaults that are new in this release. The name stays, because the tests look for it.
commonLabels: {team: shop}
commonAnnotations: {example.com/owner: shop}
image:
  repository: registry.example.com/flotilla
  tag: "1.10"
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
cpuLimit: 4
storage: {whenDeleted: Delete}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: In, values: [brokers]}]}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: ScheduleAnyway}]
auth: {secretName: auth}
tls:
  caSecretName: authorities
  certManager:
    enabled: true
    issuerRef: {name: internal, kind: ClusterIssuer, group: cert-manager.io}
    dnsNames: ["node-{id}.example.com"]
    durationHours: 720
service:
  type: LoadBalancer
  labels: {exposed: "true"}
  annotations: {example.com/scheme: internal}
  nodePorts: {http: 30402}
  externalTrafficPolicy: Local
  loadBalancerClass: example.com/internal
  sourceRanges: [192.0.2.0/24]
  ipFamilyPolicy: PreferDualStack
  ipFamilies: [IPv4, IPv6]
ingress:
  enabled: true
  hosts: [flotilla.example.com]
  className: internal
  tlsSecretName: console
  annotations: {example.com/backend-protocol: HTTPS}
networkRules:
  clients: [{namespaceSelector: {matchLabels: {team: shop}}}]
  egress: [{to: [{ipBlock: {cidr: 198.51.100.0/24}}]}]
userId: false
podLabels: {mesh: "on"}
jobs:
  podLabels: {mesh: "off"}
  podAnnotations: {example.com/sidecar: "false"}

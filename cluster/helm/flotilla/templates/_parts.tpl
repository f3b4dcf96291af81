{{/* With `helm upgrade --reuse-values`, values that are newer than the installed chart are missing. So they are read as (.Values.a).b. */}}

{{- define "flotilla.name" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-flotilla" .Release.Name) (contains "flotilla" .Release.Name)) -}}
{{- end }}

{{- define "flotilla.domain" -}}
{{ include "flotilla.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "flotilla.labels" -}}
app.kubernetes.io/name: flotilla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "flotilla.selector" -}}
{{ include "flotilla.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* The metadata of an object. Takes `root`, and optionally the `suffix` of the name, `labels` and `annotations`. */}}
{{- define "flotilla.metadata" -}}
name: {{ list (include "flotilla.name" .root) .suffix | compact | join "-" | quote }}
{{- /* The names of the nodes contain the namespace, so the objects must not be applied to another one. */}}
namespace: {{ .root.Release.Namespace | quote }}
{{- $labels := include "flotilla.labels" .root | fromYaml }}
labels: {{ mergeOverwrite (dict) (.root.Values.commonLabels | default dict) $labels (.labels | default dict) | toJson }}
{{- with mergeOverwrite (dict) (.root.Values.commonAnnotations | default dict) (.annotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The metadata of a pod. Takes `root`, and the `labels` and `annotations` that override those of all pods. */}}
{{- define "flotilla.podMetadata" -}}
{{- $values := .root.Values }}
{{- $labels := include "flotilla.labels" .root | fromYaml -}}
labels: {{ mergeOverwrite (dict) ($values.commonLabels | default dict) ($values.podLabels | default dict) (.labels | default dict) $labels | toJson }}
{{- with mergeOverwrite (dict) ($values.podAnnotations | default dict) (.annotations | default dict) }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "flotilla.jobPodMetadata" -}}
{{ include "flotilla.podMetadata" (dict "root" . "labels" (.Values.jobs).podLabels "annotations" (.Values.jobs).podAnnotations) }}
{{- end }}

{{/* A quota that requires a CPU limit of the nodes also requires one of the jobs. */}}
{{- define "flotilla.jobResources" -}}
{requests: {cpu: 10m, memory: 128Mi}, limits: { {{- if .Values.cpuLimit }}cpu: 200m, {{ end }}memory: 128Mi}}
{{- end }}

{{/* Like nodeSelector, the node affinity also applies to the jobs. */}}
{{- define "flotilla.jobAffinity" -}}
{{- with (.Values.affinity).nodeAffinity -}}
affinity: {nodeAffinity: {{ toJson . }}}
{{- end }}
{{- end }}

{{/* The value `affinity`, with the term of `antiAffinity` added. */}}
{{- define "flotilla.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "flotilla.selector" . | fromYaml)) }}
{{- if eq .Values.antiAffinity "preferred" }}
{{- $term = dict "weight" 100 "podAffinityTerm" $term }}
{{- end }}
{{- $key := printf "%sDuringSchedulingIgnoredDuringExecution" .Values.antiAffinity }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $_ := set $anti $key (prepend (get $anti $key | default list) $term) }}
{{- set $affinity "podAntiAffinity" $anti | toJson }}
{{- end }}

{{/* The number of nodes that form the cluster. */}}
{{- define "flotilla.initialNodes" -}}
{{ min 3 (int .Values.replicas) }}
{{- end }}

{{/* The prefix of the Secrets with the certificates of the nodes. It is empty without TLS. */}}
{{- define "flotilla.tlsPrefix" -}}
{{- if .Values.tls.secretPrefix }}{{ .Values.tls.secretPrefix }}
{{- else if (.Values.tls.certManager).enabled }}{{ include "flotilla.name" . }}-tls
{{- end }}
{{- end }}

{{- define "flotilla.caSecret" -}}
{{ .Values.tls.caSecretName | default (printf "%s-1" (include "flotilla.tlsPrefix" .)) }}
{{- end }}

{{- define "flotilla.nodeDomain" -}}
{{ get (include "flotilla.givenSettings" . | fromJson) "tls.node_domain" | default "flotilla.internal" }}
{{- end }}

{{- define "flotilla.scheme" -}}
{{ if include "flotilla.tlsPrefix" . }}https{{ else }}http{{ end }}
{{- end }}

{{- define "flotilla.ipFamilies" -}}
{{- with (.Values.service).ipFamilyPolicy }}
ipFamilyPolicy: {{ . }}
{{- end }}
{{- with (.Values.service).ipFamilies }}
ipFamilies: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The Secrets in use except for those of TLS, by the name of their directory in /etc/flotilla. */}}
{{- define "flotilla.secrets" -}}
{{- $all := dict "auth" .Values.auth.secretName "secrets-key" .Values.secrets.keySecretName "secrets" .Values.secrets.filesSecretName "metrics" .Values.monitoring.keySecretName }}
{{- range $directory, $secret := $all }}
{{- if $secret }}
{{ $directory }}: {{ $secret | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The part of a pod that the nodes and the jobs share. With `isEarly`, it may start before its Secrets exist. It ends with the list of volumes. */}}
{{- define "flotilla.pod" -}}
automountServiceAccountToken: false
# The variables for a Service named flotilla would look like settings.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- with .Values.userId }}
  runAsUser: {{ int . }}
  runAsGroup: {{ int . }}
  fsGroup: {{ int . }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
volumes:
  - name: scripts
    configMap: {name: {{ include "flotilla.name" . }}-scripts, optional: true}
  {{- range $directory, $secret := include "flotilla.secrets" . | fromYaml }}
  - name: {{ $directory }}
    secret: {secretName: {{ $secret | quote }}, defaultMode: 288, optional: {{ hasKey $ "isEarly" }}}
  {{- end }}
  {{- with $prefix := include "flotilla.tlsPrefix" . }}
  # All pods of a StatefulSet have the same volumes, but a node accepts only a certificate of its own.
  - name: tls
    projected:
      defaultMode: 288
      sources:
        - secret: {name: {{ include "flotilla.caSecret" $ | quote }}, optional: {{ hasKey $ "isEarly" }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- range $id := untilStep 1 (add1 $.Values.tls.nodesMax | int) 1 }}
        - secret:
            name: {{ $prefix }}-{{ $id }}
            optional: {{ or $.isEarly (gt $id (include "flotilla.initialNodes" $ | int)) }}
            items: [{key: tls.crt, path: node-{{ $id }}.crt}, {key: tls.key, path: node-{{ $id }}.key}]
        {{- end }}
  {{- end }}
  {{- range ternary list .Values.extraVolumes (hasKey . "isEarly") }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "flotilla.container" -}}
{{- $tag := .Values.image.tag }}
{{- if not (or (kindIs "string" $tag) (kindIs "invalid" $tag)) }}
{{- $tag = toJson $tag }}
{{- end }}
{{- if .Values.image.digest -}}
image: "{{ .Values.image.repository }}{{ with $tag }}:{{ . }}{{ end }}@{{ .Values.image.digest }}"
{{- else -}}
image: "{{ .Values.image.repository }}:{{ $tag | default .Chart.AppVersion }}"
{{- end }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "flotilla.mounts" -}}
- {name: scripts, mountPath: /etc/flotilla/scripts}
{{- range $directory, $_ := include "flotilla.secrets" . | fromYaml }}
- {name: {{ $directory }}, mountPath: /etc/flotilla/{{ $directory }}}
{{- end }}
{{- if include "flotilla.tlsPrefix" . }}
- {name: tls, mountPath: /etc/flotilla/tls}
{{- end }}
{{- range ternary list .Values.extraVolumeMounts (hasKey . "isEarly") }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* With these variables, the command line works in a pod without flags. */}}
{{- define "flotilla.clientEnv" -}}
{{- $addresses := list }}
{{- range $index := until (include "flotilla.initialNodes" . | int) }}
{{- $addresses = append $addresses (printf "%s-%d.%s" (include "flotilla.name" $) (add1 $index) (include "flotilla.domain" $)) }}
{{- end -}}
- {name: FLOTILLA_BOOTSTRAP, value: {{ join "," $addresses | quote }}}
{{- if include "flotilla.tlsPrefix" . }}
- {name: FLOTILLA_CA_FILE, value: /etc/flotilla/tls/ca.crt}
{{- end }}
{{- if .Values.auth.secretName }}
- {name: FLOTILLA_TOKEN_FILE, value: /etc/flotilla/auth/key}
{{- end }}
{{- end }}

{{- define "flotilla.extraEnvNames" -}}
{{- $names := list }}
{{- range .Values.extraEnv }}
{{- $names = append $names .name }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/* The ports for clients. */}}
{{- define "flotilla.ports" -}}
grpc: 7400
http: 7402
text: 7403
{{- if .Values.kafka.enabled }}
kafka: 9092
{{- end }}
{{- if .Values.kafka.connect }}
connect: 8083
{{- end }}
{{- if .Values.kafka.registry }}
registry: 8081
{{- end }}
{{- end }}

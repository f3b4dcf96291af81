{{- define "flotilla.name" -}}
{{- ternary .Release.Name (printf "%s-flotilla" .Release.Name) (contains "flotilla" .Release.Name) -}}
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

{{- define "flotilla.scheme" -}}
{{ if .Values.tls.secretPrefix }}https{{ else }}http{{ end }}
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

{{/* The part of a pod that the nodes and the jobs share. With `isEarly`, it may start before its Secrets exist. */}}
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
  {{- with .Values.tls.secretPrefix }}
  # All pods of a StatefulSet have the same volumes, but a node accepts only a certificate of its own.
  - name: tls
    projected:
      defaultMode: 288
      sources:
        - secret: {name: {{ . }}-1, optional: {{ hasKey $ "isEarly" }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- range $id := untilStep 1 (add1 $.Values.tls.nodesMax | int) 1 }}
        - secret:
            name: {{ $.Values.tls.secretPrefix }}-{{ $id }}
            optional: {{ or $.isEarly (gt $id 3) }}
            items: [{key: tls.crt, path: node-{{ $id }}.crt}, {key: tls.key, path: node-{{ $id }}.key}]
        {{- end }}
  {{- end }}
  {{- range ternary list .Values.extraVolumes (hasKey . "isEarly") }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "flotilla.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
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
{{- if .Values.tls.secretPrefix }}
- {name: tls, mountPath: /etc/flotilla/tls}
{{- end }}
{{- range ternary list .Values.extraVolumeMounts (hasKey . "isEarly") }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* With these variables, the command line works in a pod without flags. */}}
{{- define "flotilla.clientEnv" -}}
{{- $name := include "flotilla.name" . }}
{{- $domain := include "flotilla.domain" . -}}
- {name: FLOTILLA_BOOTSTRAP, value: "{{ $name }}-1.{{ $domain }},{{ $name }}-2.{{ $domain }},{{ $name }}-3.{{ $domain }}"}
{{- if .Values.tls.secretPrefix }}
- {name: FLOTILLA_CA_FILE, value: /etc/flotilla/tls/ca.crt}
{{- end }}
{{- if .Values.auth.secretName }}
- {name: FLOTILLA_TOKEN_FILE, value: /etc/flotilla/auth/key}
{{- end }}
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
{{- end }}

{{/* The settings that follow from the values, and those in `settings`. */}}
{{- define "flotilla.settings" -}}
{{- $all := dict "log.format" "json" }}
{{- if .Values.kafka.enabled }}
{{- $_ := set $all "listen.kafka" "9092" }}
{{- end }}
{{- if .Values.kafka.connect }}
{{- $_ := set $all "listen.connect" "8083" }}
{{- end }}
{{- if .Values.monitoring.keySecretName }}
{{- $_ := set $all "http.metrics_key_file" "/etc/flotilla/metrics/key" }}
{{- end }}
{{- if .Values.kafka.external.enabled }}
{{- $_ := set $all "listen.kafka_external" "29092" }}
{{- end }}
{{- if .Values.tls.secretPrefix }}
{{- $_ := set $all "tls.certificate_file" "/etc/flotilla/tls/node-$(NODE_ID).crt" }}
{{- $_ := set $all "tls.key_file" "/etc/flotilla/tls/node-$(NODE_ID).key" }}
{{- $_ := set $all "tls.ca_file" "/etc/flotilla/tls/ca.crt" }}
{{- end }}
{{- if .Values.auth.secretName }}
{{- $_ := set $all "auth.enabled" "on" }}
{{- $_ := set $all "auth.bootstrap_key_file" "/etc/flotilla/auth/key" }}
{{- end }}
{{- if .Values.secrets.keySecretName }}
{{- $_ := set $all "secrets.key_file" "/etc/flotilla/secrets-key/key" }}
{{- end }}
{{- if .Values.secrets.filesSecretName }}
{{- $_ := set $all "secrets.directory" "/etc/flotilla/secrets" }}
{{- end }}
{{- with (.Values.archive).url }}
{{- $_ := set $all "archive.url" . }}
{{- end }}
{{- range $key, $value := .Values.settings }}
{{- /* YAML reads on and off as booleans, and Helm prints large numbers with an exponent. */}}
{{- if kindIs "bool" $value }}
{{- $_ := set $all $key (ternary "on" "off" $value) }}
{{- else }}
{{- $_ := set $all $key (ternary $value (toJson $value) (kindIs "string" $value)) }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

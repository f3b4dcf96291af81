{{/* A value as a node reads it. YAML reads on and off as booleans, and Helm prints large numbers with an exponent. */}}
{{- define "flotilla.settingText" -}}
{{- if kindIs "bool" .value }}
{{- ternary "on" "off" .value }}
{{- else if kindIs "string" .value }}
{{- .value }}
{{- else if kindIs "slice" .value }}
{{- $items := list }}
{{- range .value }}
{{- $items = append $items (include "flotilla.settingText" (dict "key" $.key "value" .)) }}
{{- end }}
{{- join (ternary " " "," (eq .key "console.oidc_scope")) $items | default "off" }}
{{- else if or (kindIs "map" .value) (kindIs "invalid" .value) }}
{{- fail (printf "settings has %s for %s: set a string, a number, a boolean or a list of them" (toJson .value) .key) }}
{{- else }}
{{- toJson .value }}
{{- end }}
{{- end }}

{{/* The value `settings` by full names. `log: {level: debug}` is the same as `log.level: debug`, and null is no setting. */}}
{{- define "flotilla.givenSettings" -}}
{{- $all := dict }}
{{- range $key, $value := .Values.settings }}
{{- $section := dict $key $value }}
{{- $prefix := "" }}
{{- if and (kindIs "map" $value) (not (contains "." $key)) }}
{{- $section = $value }}
{{- $prefix = printf "%s." $key }}
{{- end }}
{{- range $name, $value := $section }}
{{- $name = print $prefix $name }}
{{- if not (kindIs "invalid" $value) }}
{{- if hasKey $all $name }}
{{- fail (printf "settings has %s twice, with a dot and in a section: remove one" $name) }}
{{- end }}
{{- $_ := set $all $name $value }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The settings that follow from other values. */}}
{{- define "flotilla.derivedSettings" -}}
{{- $all := dict "log.format" "json" }}
{{- if .Values.storage.journalSize }}
{{- $_ := set $all "storage.journal_dir" "/var/lib/flotilla-journal/journal" }}
{{- end }}
{{- if .Values.kafka.enabled }}
{{- $_ := set $all "listen.kafka" "9092" }}
{{- end }}
{{- if .Values.kafka.connect }}
{{- $_ := set $all "listen.connect" "8083" }}
{{- end }}
{{- if .Values.kafka.registry }}
{{- $_ := set $all "listen.registry" "8081" }}
{{- end }}
{{- if .Values.monitoring.keySecretName }}
{{- $_ := set $all "http.metrics_key_file" "/etc/flotilla/metrics/key" }}
{{- end }}
{{- if .Values.kafka.external.enabled }}
{{- $_ := set $all "listen.kafka_external" "29092" }}
{{- end }}
{{- if include "flotilla.tlsPrefix" . }}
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
{{- toJson $all }}
{{- end }}

{{/* The settings that a node gets as flags. */}}
{{- define "flotilla.settings" -}}
{{- $all := include "flotilla.derivedSettings" . | fromJson }}
{{- $given := include "flotilla.givenSettings" . | fromJson }}
{{- if include "flotilla.settingsFile" . }}
{{- $_ := unset $given "auth.issuers" }}
{{- end }}
{{- range $key, $value := $given }}
{{- $_ := set $all $key (include "flotilla.settingText" (dict "key" $key "value" $value)) }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The settings file, or nothing. Only a list in auth.issuers needs one, because a flag cannot have the fields of an issuer. */}}
{{- define "flotilla.settingsFile" -}}
{{- $given := get (include "flotilla.givenSettings" . | fromJson) "auth.issuers" }}
{{- if and (kindIs "slice" $given) $given }}
{{- $issuers := list }}
{{- range $given }}
{{- $issuer := dict }}
{{- range $column, $value := ternary . (dict "issuer" .) (kindIs "map" .) }}
{{- if $value }}
{{- $_ := set $issuer $column (include "flotilla.settingText" (dict "key" "auth.issuers" "value" $value)) }}
{{- end }}
{{- end }}
{{- $issuers = append $issuers $issuer }}
{{- end }}
{{- dict "auth" (dict "issuers" $issuers) | toPrettyJson }}
{{- end }}
{{- end }}

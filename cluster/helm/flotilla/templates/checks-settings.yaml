{{- /* Refuses settings with which a pod would not start, or which would have no effect. */}}
{{- $given := include "flotilla.givenSettings" . | fromJson }}
{{- $settings := include "flotilla.settings" . | fromJson }}
{{- if eq (get $settings "tls.client_certificates") "required" }}
{{- fail "tls.client_certificates cannot be required, because the probes have no certificate: set auth.secretName" }}
{{- end }}
{{- if and (eq (get $settings "auth.enabled") "on") (not .Values.auth.secretName) }}
{{- fail "auth.enabled needs auth.secretName, because the probes use its key" }}
{{- end }}
{{- if and (.Values.archive).secretName (not (get $settings "archive.url")) }}
{{- fail "archive.secretName needs archive.url" }}
{{- end }}
{{- if and .Values.monitoring.podMonitor (hasKey $given "http.metrics_key_file") }}
{{- fail "the PodMonitor needs the key for metrics: set monitoring.keySecretName instead of http.metrics_key_file" }}
{{- end }}
{{- if hasKey $given "listen.connect" }}
{{- fail "set kafka.connect instead of listen.connect, so that clients can reach the port" }}
{{- end }}
{{- if hasKey $given "listen.registry" }}
{{- fail "set kafka.registry instead of listen.registry, so that clients can reach the port" }}
{{- end }}
{{- $known := .Files.Get "files/generated/settings.txt" | trim | splitList "\n" }}
{{- /* A later release has settings that this chart cannot know. Its node checks their names. */}}
{{- $imageVersion := regexFind "^v?(0|[1-9][0-9]*)(\\.(0|[1-9][0-9]*)){2}" (toString .Values.image.tag) | default "0.0.0" }}
{{- $isImageNewer := semverCompare (printf ">%s" .Chart.AppVersion) $imageVersion }}
{{- $derived := include "flotilla.derivedSettings" . | fromJson }}
{{- range $key, $_ := $given }}
{{- $contradicts := and (hasKey $derived $key) (ne $key "log.format") (ne (get $derived $key) (get $settings $key)) }}
{{- if or $contradicts (regexMatch "^(cluster\\.|advertise\\.|listen\\.|node\\.(id|data_dir)$|storage\\.journal_dir$)" $key) }}
{{- fail (printf "the chart sets %s itself: remove it from settings" $key) }}
{{- end }}
{{- /* A node still accepts the former name of the section gateway. */}}
{{- if not (or $isImageNewer (has (regexReplaceAll "^doors\\." $key "gateway.") $known)) }}
{{- $section := printf "%s." (splitList "." $key | first) }}
{{- $siblings := list }}
{{- range $known }}
{{- if hasPrefix $section . }}
{{- $siblings = append $siblings . }}
{{- end }}
{{- end }}
{{- $choices := $siblings | join ", " | default "the names in docs/configuration.md" }}
{{- fail (printf "settings has %s, which is no setting: choose from %s. For an image that is newer than the chart, set its variable in extraEnv" $key $choices) }}
{{- end }}
{{- end }}
{{- with include "flotilla.settingsFile" . }}
{{- if not $.Values.auth.secretName }}
{{- fail "auth.issuers has no effect while authentication is off: set auth.secretName" }}
{{- end }}
{{- if include "flotilla.extraEnvNames" $ | fromJsonArray | has "FLOTILLA_CONFIG" }}
{{- fail "the chart passes auth.issuers in a settings file, and a node reads only one: move the file of FLOTILLA_CONFIG to settings" }}
{{- end }}
{{- $columns := list "issuer" "audiences" "algorithms" "jwks_url" "principal_claim" "ca_file" }}
{{- $urls := list }}
{{- range (fromJson .).auth.issuers }}
{{- range $column, $_ := . }}
{{- if not (has $column $columns) }}
{{- fail (printf "an entry of auth.issuers has %s: choose from %s" $column (join ", " $columns)) }}
{{- end }}
{{- end }}
{{- $urls = append $urls (required "an entry of auth.issuers has no issuer: add its URL" .issuer | trimSuffix "/") }}
{{- end }}
{{- $console := get $settings "console.oidc_issuer" | default "off" }}
{{- if not (or (eq $console "off") (has (trimSuffix "/" $console) $urls)) }}
{{- fail (printf "console.oidc_issuer is %s, whose tokens the nodes would refuse: add it to auth.issuers" $console) }}
{{- end }}
{{- end }}

{{- /* Refuses values that the schema cannot judge. */}}
{{- /* The name must leave room for suffixes. A shortened one could be that of another release, and would get its volumes. */}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" (include "flotilla.name" .)) }}
{{- fail (printf "%s must begin with a letter, and have no dots and at most 40 characters: choose another release name" (include "flotilla.name" .)) }}
{{- end }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "flotilla.name" .) }}
{{- if and $running (lt (int .Values.replicas) (int $running.spec.replicas)) (not .Values.allowScaleDown) }}
{{- fail (printf "replicas is %v, but %v nodes run: drain the others with `flotilla cluster drain`, then set allowScaleDown=true" .Values.replicas $running.spec.replicas) }}
{{- end }}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 }}
{{- if lt (mulf (regexFind "^[0-9.]+" .Values.memory) (get $units (regexFind "[A-Z]i?$" .Values.memory))) (mulf 128 $units.Mi) }}
{{- fail "a node does not start with less than 128Mi: raise memory" }}
{{- end }}
{{- if and .Values.tls.secretPrefix (gt (int .Values.replicas) (int .Values.tls.nodesMax)) }}
{{- fail "replicas is greater than tls.nodesMax: raise tls.nodesMax first" }}
{{- end }}
{{- with .Values.kafka.external }}
{{- if and .enabled (not .host) }}
{{- fail "kafka.external.host is empty: set the name by which clients reach a node" }}
{{- end }}
{{- if and .enabled (eq .type "LoadBalancer") (not (contains "{id}" .host)) }}
{{- fail "kafka.external.host needs {id}, because each node has its own load balancer" }}
{{- end }}
{{- if and .enabled .sourceRanges (ne .type "LoadBalancer") }}
{{- fail "kafka.external.sourceRanges needs the type LoadBalancer: restrict node ports with a firewall" }}
{{- end }}
{{- end }}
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
{{- if and .Values.monitoring.podMonitor (hasKey .Values.settings "http.metrics_key_file") }}
{{- fail "the PodMonitor needs the key for metrics: set monitoring.keySecretName instead of http.metrics_key_file" }}
{{- end }}
{{- if hasKey .Values.settings "listen.connect" }}
{{- fail "set kafka.connect instead of listen.connect, so that clients can reach the port" }}
{{- end }}
{{- $derived := include "flotilla.settings" (dict "Values" (omit .Values "settings")) | fromJson }}
{{- range $key, $_ := .Values.settings }}
{{- $contradicts := and (hasKey $derived $key) (ne $key "log.format") (ne (get $derived $key) (get $settings $key)) }}
{{- if or $contradicts (regexMatch "^(cluster\\.|advertise\\.|listen\\.|node\\.(id|data_dir)$)" $key) }}
{{- fail (printf "the chart sets %s itself: remove it from settings" $key) }}
{{- end }}
{{- end }}

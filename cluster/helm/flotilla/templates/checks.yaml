{{- /* Refuses values that the schema cannot judge. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "flotilla.name" .) }}
{{- if and $running (lt (int .Values.replicas) (int $running.spec.replicas)) (not .Values.allowScaleDown) }}
{{- fail (printf "replicas is %v, but %v nodes run: drain the others with `flotilla cluster drain`, then set allowScaleDown=true" .Values.replicas $running.spec.replicas) }}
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
{{- range $key, $_ := .Values.settings }}
{{- if regexMatch "^(cluster\\.|advertise\\.|node\\.(id|data_dir)$|listen\\.(host|client|peer|http|text|kafka|kafka_external)$)" $key }}
{{- fail (printf "the chart sets %s itself: remove it from settings" $key) }}
{{- end }}
{{- end }}

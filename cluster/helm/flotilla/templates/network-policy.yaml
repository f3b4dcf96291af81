{{- if .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "flotilla.name" . }}
  labels: {{- include "flotilla.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "flotilla.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7401}]
      from:
        - podSelector:
            matchLabels: {{- include "flotilla.selector" . | nindent 14 }}
    - ports:
        {{- range include "flotilla.ports" . | fromYaml }}
        - port: {{ . }}
        {{- end }}
        {{- if .Values.kafka.external.enabled }}
        - port: 29092
        {{- end }}
{{- end }}

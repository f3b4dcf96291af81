{{- if .Values.disruptionBudget }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "flotilla.name" . }}
  labels: {{- include "flotilla.labels" . | nindent 4 }}
spec:
  # Any two nodes can hold the majority of a partition, however many nodes there are.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "flotilla.selector" . | nindent 6 }}
{{- end }}

apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flotilla.name" . }}-scripts
  labels: {{- include "flotilla.labels" . | nindent 4 }}
data:
  node.sh: | {{- .Files.Get "files/node.sh" | nindent 4 }}

{{- if gt (int .Values.replicas) 3 }}
# This is no hook, because moving replicas can take longer than Helm waits. A job cannot be changed, so its name follows the values.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "flotilla.name" . }}-add-nodes-{{ list .Values .Chart.Version .Chart.AppVersion | toJson | sha256sum | trunc 8 }}
  labels: {{- include "flotilla.labels" . | nindent 4 }}
spec:
  backoffLimit: 20
  activeDeadlineSeconds: 86400
  template:
    metadata:
      labels: {{- include "flotilla.labels" . | nindent 8 }}
    spec:
      {{- include "flotilla.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        - name: add-nodes
          {{- include "flotilla.container" . | nindent 10 }}
          command: [sh, /etc/flotilla/scripts/node.sh, add-nodes, {{ .Values.replicas | quote }}]
          env: {{- include "flotilla.clientEnv" . | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
            limits: {memory: 128Mi}
          volumeMounts: {{- include "flotilla.mounts" . | nindent 12 }}
{{- end }}

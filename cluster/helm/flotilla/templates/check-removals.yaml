{{- if not .Values.allowScaleDown }}
{{- $early := dict "Values" .Values "Release" .Release "isEarly" true }}
# The check in checks.yaml needs `lookup`, which is empty for Argo CD and `helm template`. This one asks the cluster.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "flotilla.name" . }}-check-removals
  labels: {{- include "flotilla.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 300
  template:
    metadata:
      labels: {{- include "flotilla.labels" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "flotilla.pod" $early | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: check-removals
          {{- include "flotilla.container" . | nindent 10 }}
          # A hook runs before the ConfigMap with the script exists or is updated. Kubernetes reads $$ as $.
          command: [sh, -c, {{ .Files.Get "files/node.sh" | replace "$" "$$" | toJson }}, node.sh, check-removals, {{ .Values.replicas | quote }}]
          env:
            - {name: CLUSTER, value: {{ include "flotilla.name" . }}}
            - {name: NODES_DOMAIN, value: {{ include "flotilla.domain" . }}}
            {{- include "flotilla.clientEnv" . | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
            limits: {memory: 128Mi}
          volumeMounts: {{- include "flotilla.mounts" $early | nindent 12 }}
{{- end }}

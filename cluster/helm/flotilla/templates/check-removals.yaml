{{- if not .Values.allowScaleDown }}
{{- $early := dict "Values" .Values "Release" .Release "isEarly" true }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
# The check in checks.yaml needs `lookup`, which is empty for Argo CD and `helm template`. This one asks the cluster.
apiVersion: batch/v1
kind: Job
metadata: {{- include "flotilla.metadata" (dict "root" . "suffix" "check-removals" "annotations" $hook) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 300
  template:
    metadata: {{- include "flotilla.jobPodMetadata" . | nindent 6 }}
    spec:
      {{- include "flotilla.pod" $early | nindent 6 }}
      {{- include "flotilla.jobAffinity" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: check-removals
          {{- include "flotilla.container" . | nindent 10 }}
          # A hook runs before the ConfigMap with the script exists or is updated. Kubernetes reads $$ as $.
          command: [sh, -c, {{ .Files.Get "files/node.sh" | replace "$" "$$" | toJson }}, node.sh, check-removals, {{ .Values.replicas | quote }}]
          env:
            - {name: CLUSTER, value: {{ include "flotilla.name" . | quote }}}
            - {name: NODES_DOMAIN, value: {{ include "flotilla.domain" . }}}
            {{- include "flotilla.clientEnv" . | nindent 12 }}
          resources: {{ include "flotilla.jobResources" . }}
          volumeMounts: {{- include "flotilla.mounts" $early | nindent 12 }}
{{- end }}

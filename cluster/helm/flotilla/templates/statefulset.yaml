{{- $name := include "flotilla.name" . }}
{{- $scheme := include "flotilla.scheme" . | upper }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "flotilla.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  ordinals: {start: 1}
  # No node is ready before a majority runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "flotilla.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "flotilla.selector" . | nindent 8 }}
      annotations: {{ merge (dict "checksum/scripts" (.Files.Get "files/node.sh" | sha256sum)) .Values.podAnnotations | toJson }}
    spec:
      {{- include "flotilla.pod" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 60 }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "flotilla.selector" . | fromYaml)) }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
          {{- end }}
      {{- if .Values.zones.enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- include "flotilla.selector" . | nindent 14 }}
      {{- end }}
      containers:
        - name: flotilla
          {{- include "flotilla.container" . | nindent 10 }}
          command: [sh, /etc/flotilla/scripts/node.sh, start]
          args:
            {{- range $key, $value := include "flotilla.settings" . | fromJson }}
            - {{ printf "--set=%s=%s" $key $value | quote }}
            {{- end }}
          env:
            - {name: CLUSTER, value: {{ $name }}}
            - {name: NODES_DOMAIN, value: {{ include "flotilla.domain" . }}}
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: REVISION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
            {{- if .Values.zones.enabled }}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- with .Values.kafka.external }}
            {{- if .enabled }}
            - {name: KAFKA_HOST, value: {{ .host | quote }}}
            {{- if eq .type "NodePort" }}
            - {name: KAFKA_FIRST_PORT, value: {{ .firstNodePort | quote }}}
            {{- else }}
            - {name: KAFKA_PORT, value: {{ .port | quote }}}
            {{- end }}
            {{- end }}
            {{- end }}
            {{- include "flotilla.clientEnv" . | nindent 12 }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with (.Values.archive).secretName }}
          envFrom: [{secretRef: {name: {{ . | quote }}}}]
          {{- end }}
          ports:
            - {name: peer, containerPort: 7401}
            {{- range $port, $number := include "flotilla.ports" . | fromYaml }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
            {{- if .Values.kafka.external.enabled }}
            - {name: kafka-external, containerPort: 29092}
            {{- end }}
          resources:
            requests: {cpu: {{ .Values.cpu | quote }}, memory: {{ .Values.memory }}}
            limits: {memory: {{ .Values.memory }}}
          # A rolling update waits for this probe. It is no readiness probe, because a node that falls behind under load
          # still serves. A restart does not help a node that is catching up, so the probe never gives up.
          startupProbe:
            exec: {command: [sh, /etc/flotilla/scripts/node.sh, caught-up]}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 1000000
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          lifecycle:
            preStop:
              exec: {command: [sh, /etc/flotilla/scripts/node.sh, before-stop, {{ .Values.stopWaitSeconds | int | quote }}]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/flotilla}
            {{- include "flotilla.mounts" . | nindent 12 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}

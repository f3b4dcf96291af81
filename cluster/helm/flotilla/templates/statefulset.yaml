{{- $name := include "flotilla.name" . }}
{{- $scheme := include "flotilla.scheme" . | upper }}
{{- $isSingle := eq (int .Values.replicas) 1 }}
{{- $selector := include "flotilla.selector" . | fromYaml }}
{{- $settingsFile := include "flotilla.settingsFile" . }}
{{- $checksums := dict "checksum/scripts" (.Files.Get "files/node.sh" | sha256sum) }}
{{- if $settingsFile }}
{{- $_ := set $checksums "checksum/settings" (sha256sum $settingsFile) }}
{{- end }}
{{- /* Nodes 2 and 3 would form a second cluster beside a single node. Kubernetes refuses another name of the claims, whichever tool applies it. */}}
{{- $claim := ternary "single" "data" $isSingle }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "flotilla.metadata" (dict "root" .) | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  ordinals: {start: 1}
  # No node is ready before a majority runs.
  podManagementPolicy: Parallel
  {{- if eq ((.Values.storage).whenDeleted | default "Retain") "Delete" }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
  {{- end }}
  selector:
    matchLabels: {{- include "flotilla.selector" . | nindent 6 }}
  template:
    metadata: {{- include "flotilla.podMetadata" (dict "root" . "labels" $selector "annotations" $checksums) | nindent 6 }}
    spec:
      {{- include "flotilla.pod" . | nindent 6 }}
        {{- if $settingsFile }}
        - name: settings
          configMap: {name: {{ $name }}-settings}
        {{- end }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 60 }}
      affinity: {{ include "flotilla.affinity" . }}
      {{- if or .Values.zones.enabled .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- if .Values.zones.enabled }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- include "flotilla.selector" . | nindent 14 }}
        {{- end }}
        {{- range .Values.topologySpreadConstraints }}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default (dict "matchLabels" $selector)) | toJson }}
        {{- end }}
      {{- end }}
      containers:
        - name: flotilla
          {{- include "flotilla.container" . | nindent 10 }}
          command: [sh, /etc/flotilla/scripts/node.sh, start]
          args:
            {{- if $settingsFile }}
            - --config=/etc/flotilla/settings/settings.json
            {{- end }}
            {{- range $key, $value := include "flotilla.settings" . | fromJson }}
            - {{ printf "--set=%s=%s" $key $value | quote }}
            {{- end }}
          env:
            - {name: CLUSTER, value: {{ $name | quote }}}
            - {name: NODES_DOMAIN, value: {{ include "flotilla.domain" . }}}
            - name: NODE_ID
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: REVISION
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: "metadata.labels['controller-revision-hash']"}}
            {{- if $isSingle }}
            - {name: INITIAL_NODES, value: "1"}
            {{- end }}
            {{- if not (include "flotilla.extraEnvNames" . | fromJsonArray | has "POD_IP") }}
            {{- /* The second address of a pod matters only if the Services can use it. */}}
            - name: POD_IP
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: {{ include "flotilla.ipFamilies" . | empty | ternary "status.podIP" "status.podIPs" }}}}
            {{- end }}
            {{- if .Values.zones.enabled }}
            - name: ZONE
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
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
            limits: { {{- with .Values.cpuLimit }}cpu: {{ . | quote }}, {{ end }}memory: {{ .Values.memory }}}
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
          {{- if not $isSingle }}
          lifecycle:
            preStop:
              exec: {command: [sh, /etc/flotilla/scripts/node.sh, before-stop, {{ .Values.stopWaitSeconds | int | quote }}]}
          {{- end }}
          volumeMounts:
            - {name: {{ $claim }}, mountPath: /var/lib/flotilla}
            {{- if .Values.storage.journalSize }}
            - {name: journal, mountPath: /var/lib/flotilla-journal}
            {{- end }}
            {{- if $settingsFile }}
            - {name: settings, mountPath: /etc/flotilla/settings}
            {{- end }}
            {{- include "flotilla.mounts" . | nindent 12 }}
  volumeClaimTemplates:
    # Kubernetes adds apiVersion, kind and volumeMode if they are missing, and Argo CD then reports a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: {{ $claim }}}
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
    {{- with .Values.storage.journalSize }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: journal}
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.journalClassName | default $.Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ . }}}
    {{- end }}

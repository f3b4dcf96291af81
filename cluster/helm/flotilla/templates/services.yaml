{{- $name := include "flotilla.name" . }}
# For the first connection of clients, and for HTTP.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "flotilla.labels" . | nindent 4 }}
spec:
  selector: {{- include "flotilla.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "flotilla.ports" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}}
    {{- end }}
---
# The names of the nodes. They must resolve before the nodes are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "flotilla.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "flotilla.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: 7401}
{{- $external := .Values.kafka.external }}
{{- if $external.enabled }}
{{- range $index := until (int .Values.replicas) }}
{{- $id := add1 $index | toString }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-kafka-{{ $id }}
  labels: {{- include "flotilla.labels" $ | nindent 4 }}
  annotations: {{ toJson $external.annotations | replace "{id}" $id }}
spec:
  type: {{ $external.type }}
  # A node can lead partitions before its pod is ready.
  publishNotReadyAddresses: true
  {{- if eq $external.type "LoadBalancer" }}
  loadBalancerSourceRanges: {{ toJson $external.sourceRanges }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - name: kafka
      port: {{ $external.port }}
      targetPort: kafka-external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $index }}
      {{- end }}
{{- end }}
{{- end }}

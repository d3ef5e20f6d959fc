{{- $name := include "chard.name" . }}
{{- if .Values.serviceMonitor.enabled }}
# Lists the pods that have a health port, including those that are not ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "chard.metadata" (list . "health") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "chard.selector" . | nindent 4 }}
  ports: [{name: health, port: 8080, targetPort: health}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "chard.metadata" (list . "metrics") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "chard.selector" . | nindent 6 }}
  podTargetLabels: [app.kubernetes.io/instance, app.kubernetes.io/component]
  endpoints:
    {{- range $port := list "health" "gateway" "monitor" }}
    - port: {{ $port }}
      path: {{ if eq $port "monitor" }}{{ include "chard.monitorPrefix" $ }}{{ end }}/metrics
      interval: {{ $.Values.serviceMonitor.interval }}
      scheme: {{ include "chard.scheme" $ }}
      {{- if eq (include "chard.scheme" $) "https" }}
      {{- $secret := include "chard.tlsSecret" $ | quote }}
      tlsConfig:
        serverName: {{ $name }}-{{ $port }}.{{ $.Release.Namespace }}.svc
        {{- if $.Values.tls.trustCA }}
        ca: {secret: {name: {{ $secret }}, key: ca.crt}}
        {{- end }}
        {{- if $.Values.tls.requireClientCertificate }}
        cert: {secret: {name: {{ $secret }}, key: tls.crt}}
        keySecret: {name: {{ $secret }}, key: tls.key}
        {{- end }}
      {{- end }}
    {{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "chard.metadata" (list . "alerts") | nindent 2 }}
    {{- with .Values.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- $release := printf "namespace=%q, app_kubernetes_io_instance=%q" .Release.Namespace .Release.Name }}
  {{- .Files.Get "files/alerts.yaml" | replace "RELEASE" $release | nindent 2 }}
{{- end }}

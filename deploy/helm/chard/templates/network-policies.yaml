{{- with .Values.networkPolicy }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "chard.metadata" (list $ "pods") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "chard.selector" $ | nindent 6 }}
  policyTypes: [Ingress{{ if .egress }}, Egress{{ end }}]
  # A port's name matches only the pods that have it.
  ingress:
    {{- range $port, $peers := dict "health" .metricsFrom "gateway" .gatewayFrom "monitor" .monitorFrom }}
    - ports: [{port: {{ $port }}}]
      {{- if $peers }}
      from: {{ concat $peers $.Values.networkPolicy.metricsFrom | uniq | toJson }}
      {{- end }}
    {{- end }}
    {{- if $.Values.trial.enabled }}
    - ports: [{port: amqp}, {port: management}, {port: redis}, {port: postgres}]
      from: [{podSelector: {}}]
    {{- end }}
  {{- with .egress }}
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- if $.Values.trial.enabled }}
    - to:
        - podSelector:
            matchLabels:
              {{- include "chard.selector" $ | nindent 14 }}
              chard/role: trial
    {{- end }}
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}

{{- if .Values.gateway.enabled }}
{{- $options := include "chard.options" (list . .Values.gateway) | fromYaml }}
{{- $delay := include "chard.seconds" (dig "gateway" "drain_delay" $options.drainDelay (include "chard.given" . | fromYaml)) }}
{{- $env := dict "CHARD_GATEWAY_ADDRESS" "0.0.0.0" "CHARD_GATEWAY_PORT" 8080 "CHARD_GATEWAY_DRAIN_DELAY" $delay }}
{{- $pod := dict "root" . "role" "gateway" "component" "gateway" "options" $options "args" (list "gateway") "replicas" $options.replicas "env" $env "grace" (add $delay 25) }}
{{- include "chard.deployment" $pod }}
{{- include "chard.exposure" $pod }}
{{- end }}

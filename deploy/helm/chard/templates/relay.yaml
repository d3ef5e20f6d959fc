{{- if .Values.relay.enabled }}
{{- $options := include "chard.options" (list . .Values.relay) | fromYaml }}
{{- include "chard.deployment" (dict "root" . "role" "relay" "component" "relay" "options" $options "args" (list "relay") "replicas" $options.replicas) }}
{{- end }}

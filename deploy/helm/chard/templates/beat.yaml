{{- if .Values.beat.enabled }}
{{- $options := include "chard.options" (list . .Values.beat) | fromYaml }}
{{- $env := include "chard.leaseEnv" (list . "beat") | fromYaml }}
{{- $pod := dict "root" . "role" "beat" "component" "beat" "options" $options "args" (list "beat") "replicas" $options.replicas "env" $env "usesAPI" (not (empty $env)) }}
{{- include "chard.deployment" $pod }}
{{- if $env }}
{{- include "chard.rbac" (set $pod "rules" (include "chard.leaseRules" $env.CHARD_BEAT_LEASE | fromYamlArray)) }}
{{- end }}
{{- end }}

{{- if .Values.monitor.enabled }}
{{- $options := include "chard.options" (list . .Values.monitor) | fromYaml }}
{{- $env := dict "CHARD_MONITOR_ADDRESS" "0.0.0.0" "CHARD_MONITOR_PORT" 5555 "CHARD_MONITOR_HISTORY" "/data/monitor.sqlite" }}
{{- /* The monitor reads beat's Lease to show the leader. */}}
{{- if .Values.beat.enabled }}{{ $env = merge $env (include "chard.leaseEnv" (list . "beat") | fromYaml) }}{{ end }}
{{- $pod := dict "root" . "role" "monitor" "component" "monitor" "options" $options "args" (list "monitor") "replicas" 1 "env" $env "usesAPI" (hasKey $env "CHARD_BEAT_LEASE") }}
{{- include "chard.deployment" $pod }}
{{- include "chard.exposure" $pod }}
{{- with $env.CHARD_BEAT_LEASE }}
{{- $rule := dict "apiGroups" (list "coordination.k8s.io") "resources" (list "leases") "verbs" (list "get") "resourceNames" (list .) }}
{{- include "chard.rbac" (set $pod "rules" (list $rule)) }}
{{- end }}

{{- if and (include "chard.hasAdmin" .) (not $options.adminSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "chard.metadata" (list . "monitor") | nindent 2 }}
data:
  password: {{ include "chard.password" (list . "monitor" "password") | b64enc }}
  session-key: {{ include "chard.password" (list . "monitor" "session-key") | b64enc }}
{{- end }}
{{- end }}

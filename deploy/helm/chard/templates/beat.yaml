{{- if .Values.beat.enabled }}
{{- $options := include "chard.options" (list . .Values.beat) | fromYaml }}
{{- $env := include "chard.leaseEnv" (list . "beat") | fromYaml }}
{{- /* An app without Redis runs its beat without a Redis lock. The chart cannot see the URLs in an app or a Secret. */}}
{{- $settings := include "chard.given" . | fromYaml }}
{{- $lock := $options.env.CHARD_BEAT_LOCK | default (dig "beat" "lock" "kubernetes" $settings) }}
{{- $hasRedis := or .Values.trial.enabled (regexMatch "^(redis|sentinel)" (dig "result_backend" "url" "" $settings | toString)) }}
{{- $hasNoLock := has "--no-lock" $options.extraArgs }}
{{- $mayLackLock := or $hasNoLock (and (eq (toString $lock) "redis") (include "chard.runsApp" $options) (not $hasRedis)) }}
{{- $replicas := dig "replicas" (ternary 1 2 (not (empty $mayLackLock))) $options }}
{{- if and $hasNoLock (gt (int $replicas) 1) }}
{{- fail "beats with --no-lock would each send every task: remove that option, or set beat.replicas to 1" }}
{{- end }}
{{- $pod := dict "root" . "role" "beat" "component" "beat" "options" $options "args" (list "beat") "replicas" $replicas "isAlone" (and $mayLackLock (le (int $replicas) 1)) "env" $env "usesAPI" (not (empty $env)) }}
{{- include "chard.deployment" $pod }}
{{- if $env }}
{{- include "chard.rbac" (set $pod "rules" (include "chard.leaseRules" $env.CHARD_BEAT_LEASE | fromYamlArray)) }}
{{- end }}
{{- end }}

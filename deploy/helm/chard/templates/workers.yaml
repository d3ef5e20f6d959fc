{{- if eq (toString .Values.enabled) "false" }}
{{- fail "enabled is false, which works only for a subchart: add `condition: chard.enabled` to the dependency in your Chart.yaml" }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "chard.metadata" (list . "pods") | nindent 2 }}
automountServiceAccountToken: false

{{- range $name, $worker := include "chard.workers" . | fromYaml }}
{{- $isScaled := or (hasKey $worker "autoscale") $worker.scaledExternally }}
{{- if and $isScaled (hasKey $worker "replicas") }}
{{- fail (printf "workers.%s has `replicas` but is scaled automatically: remove `replicas`" $name) }}
{{- end }}
{{- $tracks := dict (printf "worker-%s" $name) dict }}
{{- if $worker.canary }}{{ $_ := set $tracks (printf "canary-%s" $name) (merge (deepCopy $worker.canary) (dict "isCanary" true)) }}{{ end }}

{{- range $component, $track := $tracks }}
{{- $options := include "chard.options" (list $ $worker $track) | fromYaml }}
{{- $args := list "worker" }}
{{- with $options.queues }}{{ $args = append $args (printf "--queues=%s" (join "," .)) }}{{ end }}
{{- with $options.concurrency }}{{ $args = append $args (printf "--concurrency=%d" (int .)) }}{{ end }}
{{- if or (hasKey $options.env "CHARD_WORKER_GRACE_PERIOD") (hasKey $options.secrets "CHARD_WORKER_GRACE_PERIOD") }}
{{- fail (printf "CHARD_WORKER_GRACE_PERIOD does not change the pod's grace period: set workers.%s.gracePeriod or settings.worker.grace_period instead" $name) }}
{{- end }}
{{- /* Stopping an app's task loses it, unless it has acks_late. A Swift task is redelivered. */}}
{{- $default := ternary "30d" 60 (not (empty (include "chard.runsApp" $options))) }}
{{- $grace := include "chard.seconds" (dig "gracePeriod" (dig "worker" "grace_period" $default (include "chard.given" $ | fromYaml)) $options) }}
{{- /* After the grace period, the worker still has to store results and acknowledge messages. */}}
{{- $pod := dict "root" $ "role" "worker" "component" $component "options" $options "args" $args "grace" (add $grace 20) "env" (dict "CHARD_WORKER_GRACE_PERIOD" $grace) }}
{{- if $track.isCanary }}{{ $_ := set $pod "replicas" (dig "replicas" 1 $worker.canary) }}
{{- else if not $isScaled }}{{ $_ := set $pod "replicas" (dig "replicas" 2 $worker) }}
{{- else }}
{{- /* Dropping a count that Helm still owns would reset it to 1, and stop busy workers. The first scaling takes it over. */}}
{{- $live := lookup "apps/v1" "Deployment" $.Release.Namespace (printf "%s-%s" (include "chard.name" $) $component) }}
{{- range dig "metadata" "managedFields" list $live }}
{{- if and (eq .operation "Apply") (hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas") }}{{ $_ := set $pod "replicas" $live.spec.replicas }}{{ end }}
{{- end }}
{{- end }}
{{- include "chard.deployment" $pod }}
{{- end }}
{{- end }}

{{- if or .Values.autoscaler.enabled (include "chard.autoscaled" .) }}
{{- $options := include "chard.options" (list . .Values.autoscaler) | fromYaml }}
{{- $env := set (include "chard.leaseEnv" (list . "autoscale") | fromYaml) "CHARD_AUTOSCALE_PLATFORM" "kubernetes" }}
{{- $pod := dict "root" . "role" "autoscaler" "component" "autoscaler" "options" $options "args" (list "autoscale") "replicas" $options.replicas "env" $env "usesAPI" true }}
{{- include "chard.deployment" $pod }}

{{- $deployments := dig "autoscale" "services" dict (include "chard.given" . | fromYaml) | keys }}
{{- range $name, $worker := include "chard.workers" . | fromYaml }}
{{- if or (hasKey $worker "autoscale") (and $.Values.existingConfigMap $worker.scaledExternally) }}
{{- $deployments = append $deployments (printf "%s-worker-%s" (include "chard.name" $) $name) }}
{{- end }}
{{- end }}
{{- /* Empty resourceNames would allow every Deployment. */}}
{{- if not $deployments }}{{ fail "the autoscaler has nothing to scale: set `autoscale` for a worker, or `scaledExternally` if you use existingConfigMap" }}{{ end }}
{{- $deployments = uniq $deployments | sortAlpha }}
{{- $rules := list
  (dict "apiGroups" (list "apps") "resources" (list "deployments") "verbs" (list "get") "resourceNames" $deployments)
  (dict "apiGroups" (list "apps") "resources" (list "deployments/scale") "verbs" (list "patch") "resourceNames" $deployments)
  (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "list" "patch")) }}
{{- with $env.CHARD_AUTOSCALE_LEASE }}{{ $rules = concat $rules (include "chard.leaseRules" . | fromYamlArray) }}{{ end }}
{{- include "chard.rbac" (set $pod "rules" $rules) }}
{{- end }}

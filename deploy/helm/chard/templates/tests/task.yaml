{{- range $name, $worker := include "chard.workers" . | fromYaml }}
{{- $options := include "chard.options" (list $ (pick $worker "image" "imagePullSecrets" "app" "secrets" "env" "envFrom" "volumes" "volumeMounts" "serviceAccountName") $.Values.test) | fromYaml }}
{{- $args := list "call" $options.task (printf "--wait=%d" (int $options.timeout)) }}
{{- with $worker.queues | default ((include "chard.given" $ | fromYaml).queues | default dict | keys | sortAlpha) }}
{{- $args = append $args (printf "--queue=%s" (first .)) }}
{{- end }}
{{- $pod := include "chard.pod" (dict "root" $ "role" "test" "component" "test" "options" $options "args" $args) | fromYaml }}
{{- $_ := set $pod.metadata "name" (printf "%s-test-%s" (include "chard.name" $) $name) }}
{{- $_ := set $pod.metadata "namespace" $.Release.Namespace }}
{{- $_ := set $pod.metadata "annotations" (merge (dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation") $pod.metadata.annotations) }}
---
apiVersion: v1
kind: Pod
{{ toYaml $pod }}
{{- end }}

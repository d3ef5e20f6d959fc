{{/* Merges maps recursively into the first one. Unlike mergeOverwrite, it lets false, "" and [] replace a value. */}}
{{- define "chard.overlay" -}}
{{- $target := first . -}}
{{- range $key, $value := last . -}}
{{- if and (kindIs "map" $value) (kindIs "map" (get $target $key)) -}}
{{- include "chard.overlay" (list (get $target $key) $value) -}}
{{- else if kindIs "invalid" $value -}}
{{- $_ := unset $target $key -}}
{{- else -}}
{{- $_ := set $target $key (deepCopy $value) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* A component's options on top of `defaults`, as YAML. Arguments: the root context, then any number of maps. */}}
{{- define "chard.options" -}}
{{- $options := deepCopy (first .).Values.defaults -}}
{{- range rest . -}}
{{- /* An inherited digest would silently win over a component's own tag or repository. */ -}}
{{- if or (dig "image" "tag" "" .) (dig "image" "repository" "" .) }}{{ $_ := set $options.image "digest" "" }}{{ end -}}
{{- include "chard.overlay" (list $options .) -}}
{{- end -}}
{{- toYaml $options -}}
{{- end -}}

{{/* The variables that come from Secrets, as YAML. The argument is that of chard.pod. */}}
{{- define "chard.secrets" -}}
{{- $root := .root -}}
{{- $name := include "chard.name" $root -}}
{{- $secrets := dict -}}
{{- if $root.Values.trial.enabled -}}
{{- $keys := dict "CELERY_BROKER_URL" "broker" "CELERY_RESULT_BACKEND" "redis" "CHARD_MANAGEMENT_URL" "management" "CHARD_PROCESSES_URL" "postgres" "CHARD_RELAY_URL" "postgres" -}}
{{- if eq (toString $root.Values.trial.broker) "redis" }}{{ $_ := unset $keys "CHARD_MANAGEMENT_URL" }}{{ end -}}
{{- if not (or (include "chard.given" $root | fromYaml).shards $root.Values.existingConfigMap) }}{{ $_ := set $keys "CHARD_SHARDS_SERVERS_TRIAL_URL" "postgres" }}{{ end -}}
{{- range $variable, $key := $keys }}{{ $_ := set $secrets $variable (dict "name" (printf "%s-trial" $name) "key" (printf "%s-url" $key)) }}{{ end -}}
{{- end -}}
{{- if and (eq .role "monitor") (include "chard.hasAdmin" $root) -}}
{{- $admin := $root.Values.monitor.adminSecret | default (printf "%s-monitor" $name) -}}
{{- $_ := set $secrets "CHARD_MONITOR_ACCESS_USERS_ADMIN_PASSWORD" (dict "name" $admin "key" "password") -}}
{{- $_ := set $secrets "CHARD_MONITOR_ACCESS_SESSION_KEY" (dict "name" $admin "key" "session-key") -}}
{{- end -}}
{{- range $variable, $_ := merge (include "chard.givenVariables" $root | fromYaml) .options.env }}{{ $_ := unset $secrets $variable }}{{ end -}}
{{- mergeOverwrite $secrets .options.secrets | toYaml -}}
{{- end -}}

{{/* The other variables, as YAML. The argument is that of chard.pod. */}}
{{- define "chard.env" -}}
{{- $values := .root.Values -}}
{{- $env := dict "CHARD_CONFIG" "/etc/chard/settings/queues.yaml" "HOME" "/tmp" -}}
{{- $_ := set $env "POD_NAME" (dict "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name"))) -}}
{{- $_ := set $env "POD_NAMESPACE" (dict "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.namespace"))) -}}
{{- $_ := set $env "CHARD_HEALTH_ADDRESS" "0.0.0.0" -}}
{{- $_ := set $env "CHARD_HEALTH_PORT" 8080 -}}
{{- range $variable, $_ := include "chard.secrets" . | fromYaml -}}
{{- $_ := set $env (printf "%s_FILE" $variable) (printf "/etc/chard/secrets/%s" $variable) -}}
{{- end -}}
{{- if include "chard.tlsSecret" .root -}}
{{- $_ := set $env "CHARD_TLS_CERTIFICATE" "/etc/chard/tls/tls.crt" -}}
{{- $_ := set $env "CHARD_TLS_KEY" "/etc/chard/tls/tls.key" -}}
{{- if $values.tls.trustCA }}{{ $_ := set $env "CHARD_TLS_CA" "/etc/chard/tls/ca.crt" }}{{ end -}}
{{- if $values.tls.requireClientCertificate }}{{ $_ := set $env "CHARD_TLS_REQUIRE_CLIENT_CERTIFICATE" true }}{{ end -}}
{{- if not $values.tls.serve -}}
{{- $_ := set $env "CHARD_HEALTH_TLS_ENABLED" false -}}
{{- if has .role (list "gateway" "monitor") }}{{ $_ := set $env (printf "CHARD_%s_TLS_ENABLED" (upper .role)) false }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if and $values.tls.requireClientCertificate (ne (include "chard.scheme" .root) "https") -}}
{{- fail "tls.requireClientCertificate needs HTTPS: set tls.existingSecret or tls.certManager, and tls.serve" -}}
{{- end -}}
{{- if $values.signing.existingSecret -}}
{{- $_ := set $env "CHARD_SIGNING_KEY" "/etc/chard/signing/tls.key" -}}
{{- $_ := set $env "CHARD_SIGNING_CERTIFICATE" "/etc/chard/signing/tls.crt" -}}
{{- $_ := set $env "CHARD_SIGNING_TRUSTED" "/etc/chard/signing/*.pem" -}}
{{- $_ := set $env "CHARD_SIGNING_MODE" (dig "signing" "mode" $values.signing.mode (include "chard.given" .root | fromYaml)) -}}
{{- end -}}
{{- if $values.encryption.existingSecret }}{{ $_ := set $env "CHARD_ENCRYPTION_KEY_FILE" "/etc/chard/encryption/keys" }}{{ end -}}
{{- range $variable, $value := .env }}{{ $_ := set $env $variable $value }}{{ end -}}
{{- /* A variable overrides the file. The chart takes these from the settings, and would silently ignore any other. */ -}}
{{- $derived := list "worker.grace_period" "gateway.drain_delay" "signing.mode" "beat.lock" "beat.lease" "autoscale.lock" "autoscale.lease" "autoscale.platform" -}}
{{- range $variable, $path := include "chard.givenVariables" .root | fromYaml -}}
{{- if and (hasKey $env $variable) (not (has $path $derived)) -}}
{{- fail (printf "the chart sets %s itself: remove it from your settings" $path) -}}
{{- end -}}
{{- end -}}
{{- range $variable, $value := .options.env }}{{ $_ := set $env $variable $value }}{{ end -}}
{{- toYaml $env -}}
{{- end -}}

{{/* The action of a probe. Arguments: the argument of chard.pod, and `live` or `ready`. */}}
{{- define "chard.probe" -}}
{{- $pod := first . -}}
{{- $server := ternary $pod.role "health" (has $pod.role (list "gateway" "monitor")) -}}
{{- if $pod.root.Values.tls.requireClientCertificate -}}
{{- /* The kubelet has no client certificate. */ -}}
exec: {command: [chard, probe, {{ last . }}, --server, {{ $server }}]}
{{- else -}}
{{- $prefix := ternary (include "chard.monitorPrefix" $pod.root) "" (eq $server "monitor") -}}
httpGet: {path: {{ printf "%s/%s" $prefix (last .) | quote }}, port: {{ $server }}, scheme: {{ include "chard.scheme" $pod.root | upper }}}
{{- end }}
timeoutSeconds: 5
{{- end -}}

{{- define "chard.monitorPrefix" -}}
{{- with dig "monitor" "url_prefix" "" (include "chard.given" . | fromYaml) | trimAll "/" }}/{{ . }}{{ end -}}
{{- end -}}

{{/*
A pod template. The argument is a map:
  root        the root context
  role        worker, beat, relay, gateway, monitor, autoscaler, job or test
  component   the value of the component label
  options     from chard.options
  args        the subcommand and its arguments
  env         optional: further variables
  grace       optional: terminationGracePeriodSeconds
  usesAPI     optional: whether it has a Role
*/}}
{{- define "chard.pod" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $options := .options -}}
{{- $isService := not (has .role (list "job" "test")) -}}
{{- $secrets := include "chard.secrets" . | fromYaml -}}
{{- $keys := dict "tls" (include "chard.tlsSecret" $root) "signing" $values.signing.existingSecret "encryption" $values.encryption.existingSecret -}}
{{- $annotations := deepCopy $options.podAnnotations -}}
{{- /* The Cluster Autoscaler keeps a node that has an emptyDir. It waits only 600 s for a pod, so longer tasks still keep theirs. */ -}}
{{- if le (int64 (.grace | default 30)) 600 -}}
{{- $annotations = merge $annotations (dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "tmp,data") -}}
{{- end -}}
{{- /*
The settings are part of the pod template and not of a ConfigMap, so each ReplicaSet keeps its own. During a failed
upgrade, the old pods can still be restarted and replaced, and a rollback restores the settings with the image.
*/ -}}
{{- if not $values.existingConfigMap }}{{ $_ := set $annotations "chard/settings" (printf "%s\n" (include "chard.settings" (list $root .role))) }}{{ end -}}
metadata:
  labels:
    {{- include "chard.selector" $root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
    chard/role: {{ .role }}
    {{- with $options.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    {{- toYaml $annotations | nindent 4 }}
spec:
  serviceAccountName: {{ include "chard.account" . }}
  automountServiceAccountToken: {{ .usesAPI | default false }}
  enableServiceLinks: false
  restartPolicy: {{ get (dict "job" "OnFailure" "test" "Never") .role | default "Always" }}
  terminationGracePeriodSeconds: {{ .grace | default 30 }}
  securityContext:
    {{- include "chard.podSecurityContext" (list $root $options.podSecurityContext 10001) | nindent 4 }}
  {{- range $key, $value := pick $options "imagePullSecrets" "nodeSelector" "affinity" "tolerations" "priorityClassName" }}
  {{- if $value }}{{ dict $key $value | toYaml | nindent 2 }}{{ end }}
  {{- end }}
  {{- if and $isService $options.spreadOver }}
  topologySpreadConstraints:
    {{- range $options.spreadOver }}
    - topologyKey: {{ . | quote }}
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      matchLabelKeys: [pod-template-hash]
      labelSelector:
        matchLabels:
          {{- include "chard.selector" $root | nindent 10 }}
          app.kubernetes.io/component: {{ $.component }}
    {{- end }}
  {{- end }}
  containers:
    - name: chard
      {{- with $options.image }}
      image: {{ ternary (printf "%s@%s" .repository .digest) (printf "%s:%s" .repository (.tag | default $root.Chart.AppVersion)) (not (empty .digest)) | quote }}
      imagePullPolicy: {{ .pullPolicy }}
      {{- end }}
      command: {{ toJson $options.command }}
      args: {{ concat (ternary (list "-A" $options.app) list (not (empty $options.app))) .args $options.extraArgs | toJson }}
      env:
        {{- range $variable, $value := include "chard.env" . | fromYaml }}
        - name: {{ $variable | quote }}
          {{- if kindIs "map" $value }}{{ toYaml $value | nindent 10 }}{{ else }}
          value: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}
          {{- end }}
        {{- end }}
      {{- with $options.envFrom }}
      envFrom: {{ toJson . }}
      {{- end }}
      {{- if $isService }}
      ports:
        {{- if eq .role "monitor" }}
        - {name: monitor, containerPort: 5555}
        {{- else }}
        - {name: {{ ternary "gateway" "health" (eq .role "gateway") }}, containerPort: 8080}
        {{- end }}
      startupProbe:
        {{- include "chard.probe" (list . "live") | nindent 8 }}
        periodSeconds: 2
        failureThreshold: {{ div (add1 $options.progressDeadlineSeconds) 2 }}
      livenessProbe:
        {{- include "chard.probe" (list . "live") | nindent 8 }}
        periodSeconds: 10
        failureThreshold: 6
        {{- /* A hung worker may never exit, and the kubelet would wait for the pod's whole grace period. */}}
        {{- if gt (int64 (.grace | default 30)) 600 }}
        terminationGracePeriodSeconds: 600
        {{- end }}
      readinessProbe:
        {{- include "chard.probe" (list . "ready") | nindent 8 }}
        periodSeconds: 3
        failureThreshold: 2
      {{- end }}
      resources:
        {{- toYaml $options.resources | nindent 8 }}
      securityContext:
        {{- toYaml $options.securityContext | nindent 8 }}
      terminationMessagePolicy: FallbackToLogsOnError
      volumeMounts:
        - {name: settings, mountPath: /etc/chard/settings, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        - {name: data, mountPath: /data}
        {{- if $secrets }}
        - {name: secrets, mountPath: /etc/chard/secrets, readOnly: true}
        {{- end }}
        {{- range $volume, $secret := $keys }}{{ if $secret }}
        - {name: {{ $volume }}, mountPath: /etc/chard/{{ $volume }}, readOnly: true}
        {{- end }}{{ end }}
        {{- with $options.volumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - name: settings
      {{- if $values.existingConfigMap }}
      configMap: {name: {{ $values.existingConfigMap | quote }}}
      {{- else }}
      downwardAPI:
        items: [{path: queues.yaml, fieldRef: {fieldPath: "metadata.annotations['chard/settings']"}}]
      {{- end }}
    - {name: tmp, emptyDir: {}}
    {{- if and (eq .role "monitor") $options.existingClaim }}
    - {name: data, persistentVolumeClaim: {claimName: {{ $options.existingClaim | quote }}}}
    {{- else }}
    - {name: data, emptyDir: {}}
    {{- end }}
    {{- if $secrets }}
    - name: secrets
      projected:
        defaultMode: 288        # 0440
        sources:
          {{- range $variable, $source := $secrets }}
          - secret: {name: {{ $source.name | quote }}, items: [{key: {{ $source.key | quote }}, path: {{ $variable | quote }}}]}
          {{- end }}
    {{- end }}
    {{- range $volume, $secret := $keys }}{{ if $secret }}
    - {name: {{ $volume }}, secret: {secretName: {{ $secret | quote }}, defaultMode: 288}}
    {{- end }}{{ end }}
    {{- with $options.volumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end -}}

{{/* OpenShift rejects IDs outside a namespace's range, and assigns its own. Arguments: the root context, a security context and the default ID. */}}
{{- define "chard.podSecurityContext" -}}
{{- $context := deepCopy (index . 1 | default dict) -}}
{{- if (first .).Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- range $key := list "runAsUser" "runAsGroup" "fsGroup" -}}
{{- if eq (int64 (get $context $key)) (int64 (last $)) }}{{ $_ := unset $context $key }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{/* A pod's service account. The argument is that of chard.pod. */}}
{{- define "chard.account" -}}
{{- .options.serviceAccountName | default (printf "%s-%s" (include "chard.name" .root) (ternary .role "pods" (.usesAPI | default false))) -}}
{{- end -}}

{{/*
A Deployment and its PodDisruptionBudget. The argument is that of chard.pod, with `replicas` unless something else sets them,
and `isAlone` if an old and a new pod must not run at the same time.
*/}}
{{- define "chard.deployment" }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "chard.metadata" (list .root .component) | nindent 2 }}
    app.kubernetes.io/component: {{ .component }}
spec:
  {{- if hasKey . "replicas" }}
  replicas: {{ .replicas }}
  {{- end }}
  minReadySeconds: {{ .options.minReadySeconds }}
  progressDeadlineSeconds: {{ int64 .options.progressDeadlineSeconds }}
  {{- if eq .role "monitor" }}
  strategy: {type: Recreate}    # the history file has one writer
  {{- else if .isAlone }}
  strategy: {type: Recreate}
  {{- else }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}}
  {{- end }}
  selector:
    matchLabels:
      {{- include "chard.selector" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .component }}
  template:
    {{- include "chard.pod" . | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "chard.metadata" (list .root .component) | nindent 2 }}
spec:
  maxUnavailable: {{ .options.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "chard.selector" .root | nindent 6 }}
      app.kubernetes.io/component: {{ .component }}
{{- end -}}

{{/* Not empty if a pod may run a Python app. The argument is from chard.options. Another command may wrap `chard -A`. */}}
{{- define "chard.runsApp" -}}
{{- $hasOption := regexMatch "(^| )(-A|--app)" (join " " .extraArgs) -}}
{{- if or .app $hasOption (hasKey .env "CELERY_APP") (ne (join " " .command) "chard") }}true{{ end -}}
{{- end -}}

{{/* The permissions of a role that uses the Kubernetes API. The argument is that of chard.pod, with `rules`. */}}
{{- define "chard.rbac" }}
{{- if not .options.serviceAccountName }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "chard.metadata" (list .root .role) | nindent 2 }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "chard.metadata" (list .root .role) | nindent 2 }}
rules:
  {{- toYaml .rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "chard.metadata" (list .root .role) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "chard.name" .root }}-{{ .role }}}
subjects: [{kind: ServiceAccount, name: {{ include "chard.account" . | quote }}, namespace: {{ .root.Release.Namespace | quote }}}]
{{- end -}}

{{/* The rules for holding the Lease with the given name. RBAC cannot restrict `create` by name. */}}
{{- define "chard.leaseRules" -}}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, update], resourceNames: [{{ quote . }}]}
{{- end -}}

{{/* The variables that elect a leader with a Lease, unless the settings choose another lock. Arguments: the root context, and `beat` or `autoscale`. */}}
{{- define "chard.leaseEnv" -}}
{{- $settings := include "chard.given" (first .) | fromYaml -}}
{{- if eq (dig (last .) "lock" "kubernetes" $settings) "kubernetes" -}}
CHARD_{{ upper (last .) }}_LOCK: kubernetes
CHARD_{{ upper (last .) }}_LEASE: {{ dig (last .) "lease" (printf "%s-%s" (include "chard.name" (first .)) (last .)) $settings | quote }}
{{- end -}}
{{- end -}}

{{/* The Service and Ingress of the gateway or the monitor. The argument is that of chard.pod. */}}
{{- define "chard.exposure" }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "chard.metadata" (list .root .role) | nindent 2 }}
    app.kubernetes.io/component: {{ .role }}
  annotations: {{ toJson .options.service.annotations }}
spec:
  type: {{ .options.service.type }}
  selector:
    {{- include "chard.selector" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .role }}
  ports: [{name: {{ .role }}, port: {{ .options.service.port }}, targetPort: {{ .role }}, appProtocol: {{ include "chard.scheme" .root }}}]
{{- $ingress := .options.ingress }}
{{- if $ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "chard.metadata" (list .root .role) | nindent 2 }}
  annotations: {{ toJson $ingress.annotations }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls: [{hosts: [{{ quote $ingress.host }}], secretName: {{ quote . }}}]
  {{- end }}
  rules:
    - host: {{ required (printf "%s.ingress.host is not set: name the host that clients use" .role) $ingress.host | quote }}
      http:
        paths:
          {{- /* The gateway's probes and metrics need no token, so only its API is published. */}}
          - path: {{ ternary "/v1" (include "chard.monitorPrefix" .root | default "/") (eq .role "gateway") | quote }}
            pathType: Prefix
            backend: {service: {name: {{ include "chard.name" .root }}-{{ .role }}, port: {name: {{ .role }}}}}
{{- end }}
{{- end -}}

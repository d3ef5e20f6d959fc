{{/* The prefix of every object's name. It leaves room for a component's name within 63 characters. */}}
{{- define "chard.name" -}}
{{- $name := ternary .Release.Name (printf "%s-chard" .Release.Name) (contains "chard" .Release.Name) | replace "." "-" -}}
{{- /* A Service's name must start with a letter. */ -}}
{{- if regexMatch "^[0-9]" $name }}{{ $name = printf "chard-%s" .Release.Name | replace "." "-" }}{{ end -}}
{{- if gt (len $name) 24 -}}
{{- printf "%s-%s" (trunc 17 $name | trimSuffix "-") (sha256sum $name | trunc 6) -}}
{{- else -}}
{{- $name -}}
{{- end -}}
{{- end -}}

{{/* Selects all pods of the release. */}}
{{- define "chard.selector" -}}
app.kubernetes.io/name: chard
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "chard.labels" -}}
{{ include "chard.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* The name and labels of an object. Arguments: the root context and the name's suffix. */}}
{{- define "chard.metadata" -}}
name: {{ include "chard.name" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "chard.labels" (first .) | nindent 2 }}
{{- end -}}

{{/* The Secret with the pods' certificate, or nothing. */}}
{{- define "chard.tlsSecret" -}}
{{- if .Values.tls.certManager.enabled -}}
{{- if .Values.tls.existingSecret }}{{ fail "tls.existingSecret and tls.certManager exclude each other: remove one" }}{{ end -}}
{{ include "chard.name" . }}-tls
{{- else -}}
{{ .Values.tls.existingSecret }}
{{- end -}}
{{- end -}}

{{/* The scheme of the pods' own ports. */}}
{{- define "chard.scheme" -}}
{{ if and (include "chard.tlsSecret" .) .Values.tls.serve }}https{{ else }}http{{ end }}
{{- end -}}

{{/* A random password that survives upgrades. Arguments: the root context, the Secret's name suffix and the key. */}}
{{- define "chard.password" -}}
{{- $root := first . -}}
{{- $secret := lookup "v1" "Secret" $root.Release.Namespace (printf "%s-%s" (include "chard.name" $root) (index . 1)) -}}
{{- dig "data" (last .) "" $secret | b64dec | default (randAlphaNum 40) -}}
{{- end -}}

{{- with .Values.tls.certManager }}
{{- if .enabled }}
{{- $name := include "chard.name" $ }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "chard.metadata" (list $ "tls") | nindent 2 }}
spec:
  secretName: {{ include "chard.tlsSecret" $ }}
  {{- if not .issuerRef.name }}{{ fail "tls.certManager.issuerRef.name is not set: name your Issuer or ClusterIssuer" }}{{ end }}
  issuerRef: {{ toJson .issuerRef }}
  commonName: {{ $name }}
  duration: {{ .duration }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth, client auth]
  dnsNames:
    - {{ $name }}
    {{- range list "gateway" "monitor" "health" }}
    - {{ $name }}-{{ . }}
    - {{ $name }}-{{ . }}.{{ $.Release.Namespace }}
    - {{ $name }}-{{ . }}.{{ $.Release.Namespace }}.svc
    {{- end }}
    {{- range .dnsNames }}
    - {{ quote . }}
    {{- end }}
{{- end }}
{{- end }}

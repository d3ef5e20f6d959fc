apiVersion: 1
datasources:
  - name: Prometheus
    uid: prometheus
    type: prometheus
    url: https://prometheus:9090
    isDefault: true
    jsonData: {tlsAuth: true, tlsAuthWithCACert: true}
    secureJsonData:
      tlsCACert: $__file{/run/secrets/ca.crt}
      tlsClientCert: $__file{/run/secrets/tls.pem}
      tlsClientKey: $__file{/run/secrets/tls.pem}
  - name: Jaeger
    uid: jaeger
    type: jaeger
    url: https://haproxy:16687
    jsonData: {tlsAuth: true, tlsAuthWithCACert: true}
    secureJsonData:
      tlsCACert: $__file{/run/secrets/ca.crt}
      tlsClientCert: $__file{/run/secrets/tls.pem}
      tlsClientKey: $__file{/run/secrets/tls.pem}

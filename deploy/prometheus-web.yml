tls_server_config:
  cert_file: /run/secrets/tls.pem
  key_file: /run/secrets/tls.pem
  client_ca_file: /run/secrets/ca.crt
  client_auth_type: RequireAndVerifyClientCert

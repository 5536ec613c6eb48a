644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
tls_server_config:
  min_version: TLS13
  cert_file: /etc/shanraq/tls/monitor/certificate.pem
  key_file: /etc/shanraq/tls/monitor/key.pem
  client_auth_type: RequireAndVerifyClientCert
  client_ca_file: /etc/shanraq/tls/authorities.pem

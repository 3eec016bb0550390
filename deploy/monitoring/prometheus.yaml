# Prometheus for the nodes of a cluster that has a secret. The files lie beside this one: docs/guides/monitoring.md says how they are made.
global:
  scrape_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: dlnode
    scheme: https
    tls_config: {ca_file: ca.pem}
    authorization: {credentials_file: token}
    file_sd_configs:
      - files: [nodes.yaml] # Prometheus notices when it changes

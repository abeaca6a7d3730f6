# Scrapes three nodes at their --health-listen address. The token needs the right `metrics`.
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: gyre
    # With a longer interval, a dead node takes more than two minutes to fire an alert.
    scrape_interval: 15s
    authorization: { credentials_file: metrics-token }
    static_configs:
      - targets: ["10.0.0.1:7072", "10.0.0.2:7072", "10.0.0.3:7072"]

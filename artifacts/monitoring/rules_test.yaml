# Tests of rules.yaml in the format of promtool: promtool test rules rules_test.yaml. make
# verify-monitoring runs them with the Prometheus engine, without promtool.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: a healthy server
  interval: 1m
  input_series:
  - series: 'up{job="infra-apiserver",instance="a"}'
    values: '1x60'
  - series: 'infra_apiserver_workspace_objects{job="infra-apiserver",instance="a",workspace="one"}'
    values: '900x60'
  - series: 'infra_apiserver_workspace_objects{job="infra-apiserver",instance="a",workspace="default"}'
    values: '99999x60'
  - series: 'infra_apiserver_workspace_limit{job="infra-apiserver",instance="a",resource="objects"}'
    values: '1000x60'
  - series: 'apiserver_request_total{job="infra-apiserver",group="socialweb.computer",code="200"}'
    values: '0+100x60'
  - series: 'apiserver_request_total{job="infra-apiserver",group="socialweb.computer",code="503"}'
    values: '0+1x60'
  - series: 'infra_apiserver_repository_reachable{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '1x60'
  - series: 'infra_apiserver_repository_streaming{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '1x60'
  - series: 'infra_apiserver_ingest_lag_seconds{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '0 1 0 2 0 1 0x54'
  - series: 'infra_apiserver_pds_request_duration_seconds_bucket{job="infra-apiserver",method="com.atproto.repo.putRecord",code="200",le="0.1"}'
    values: '0+99x60'
  - series: 'infra_apiserver_pds_request_duration_seconds_bucket{job="infra-apiserver",method="com.atproto.repo.putRecord",code="200",le="+Inf"}'
    values: '0+99x60'
  - series: 'infra_apiserver_barrier_wait_duration_seconds_count{job="infra-apiserver",result="ok"}'
    values: '0+100x60'
  - series: 'infra_apiserver_barrier_wait_duration_seconds_count{job="infra-apiserver",result="failed"}'
    values: '0+1x60'
  - series: 'infra_apiserver_pds_swap_conflicts_total{job="infra-apiserver",resource="infras",operation="update"}'
    values: '0+1x60'
  - series: 'infra_apiserver_record_writes_total{job="infra-apiserver",resource="infras",operation="update",result="committed"}'
    values: '0+100x60'
  - series: 'infra_apiserver_record_writes_total{job="infra-apiserver",resource="infras",operation="update",result="unknown"}'
    values: '0x30 1x30'
  - series: 'infra_apiserver_pds_write_points_left{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '4000x60'
  - series: 'infra_apiserver_pds_requests_refused_total{job="infra-apiserver",reason="host_paused"}'
    values: '0x60'
  - series: 'infra_apiserver_intents_pending{job="infra-apiserver",instance="a",state="live"}'
    values: '3x60'
  - series: 'infra_apiserver_intents_pending{job="infra-apiserver",instance="a",state="expired"}'
    values: '0 1 0 0 1 0x55'
  - series: 'infra_apiserver_record_decode_errors_total{job="infra-apiserver",collection="computer.socialweb.infra"}'
    values: '7x60'
  - series: 'infra_apiserver_repositories{job="infra-apiserver",instance="a",state="mounted"}'
    values: '2x60'
  - series: 'infra_apiserver_repositories{job="infra-apiserver",instance="a",state="waiting"}'
    values: '1 1 1 0x57'
  - series: 'infra_apiserver_publisher_oldest_pending_seconds{job="infra-apiserver",instance="a"}'
    values: '0 1 0 2 0x56'
  - series: 'infra_apiserver_publisher_leading{job="infra-apiserver",instance="a"}'
    values: '1x60'
  - series: 'infra_apiserver_publisher_leading{job="infra-apiserver",instance="b"}'
    values: '0x60'
  - series: 'infra_apiserver_serving_certificate_expiration_timestamp_seconds{job="infra-apiserver",instance="a"}'
    values: '7776000x60'
  - series: 'infra_apiserver_database_rows{job="infra-apiserver",instance="a",state="live"}'
    values: '1000x60'
  - series: 'infra_apiserver_database_rows{job="infra-apiserver",instance="a",state="dead"}'
    values: '0+2000x50 0x10'
  alert_rule_test:
  - {eval_time: 55m, alertname: InfraAPIServerDatabaseBloated, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerDown, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerReplicaDown, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerErrors, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerPDSUnreachable, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerPDSSlow, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerStreamDisconnected, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerIngestLag, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerConsistentReadsFail, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerSwapConflictsHigh, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerWritesUnknown, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerWritePointsLow, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerThrottled, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerIntentsStuck, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerDecodeErrors, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerRepositoryWaiting, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerPublisherStalled, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerNoPublisher, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerCertificateExpiring, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerSessionExpiring, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraAPIServerWorkspaceNearQuota, exp_alerts: []}
- name: no replica answers
  interval: 1m
  input_series:
  - series: 'up{job="infra-apiserver",instance="a"}'
    values: '1x5 0x30'
  - series: 'up{job="infra-apiserver",instance="b"}'
    values: '1x5 0x30'
  alert_rule_test:
  - {eval_time: 5m, alertname: InfraAPIServerDown, exp_alerts: []}
  - {eval_time: 9m, alertname: InfraAPIServerDown, exp_alerts: []}
  - eval_time: 12m
    alertname: InfraAPIServerDown
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: 'No replica of infra-apiserver is responding'
        description: 'Infras can be neither read nor written, and the APIService is unavailable.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#down'
- name: nothing is scraped
  interval: 1m
  input_series:
  - series: 'up{job="other"}'
    values: '1x30'
  alert_rule_test:
  - {eval_time: 4m, alertname: InfraAPIServerDown, exp_alerts: []}
  - eval_time: 6m
    alertname: InfraAPIServerDown
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: 'No replica of infra-apiserver is responding'
        description: 'Infras can be neither read nor written, and the APIService is unavailable.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#down'
- name: one of two replicas answers
  interval: 1m
  input_series:
  - series: 'up{job="infra-apiserver",instance="a"}'
    values: '1x40'
  - series: 'up{job="infra-apiserver",instance="b"}'
    values: '0x40'
  alert_rule_test:
  - {eval_time: 14m, alertname: InfraAPIServerReplicaDown, exp_alerts: []}
  - {eval_time: 20m, alertname: InfraAPIServerDown, exp_alerts: []}
  - eval_time: 20m
    alertname: InfraAPIServerReplicaDown
    exp_alerts:
    - exp_labels: {job: infra-apiserver, instance: b, severity: warning}
      exp_annotations:
        summary: 'The replica b of infra-apiserver is not responding'
        description: 'The other replicas continue to serve. This replica serves no reads and takes no part in elections.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#down'
- name: nothing vacuums the store in PostgreSQL
  interval: 1m
  input_series:
  - series: 'infra_apiserver_database_rows{job="infra-apiserver",instance="a",state="live"}'
    values: '50000x120'
  - series: 'infra_apiserver_database_rows{job="infra-apiserver",instance="b",state="live"}'
    values: '50000x120'
  - series: 'infra_apiserver_database_rows{job="infra-apiserver",instance="a",state="dead"}'
    values: '300000x120'
  alert_rule_test:
  - {eval_time: 59m, alertname: InfraAPIServerDatabaseBloated, exp_alerts: []}
  - eval_time: 70m
    alertname: InfraAPIServerDatabaseBloated
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 'PostgreSQL has 300k dead rows in the store'
        description: 'Vacuum is not removing them. The store grows, and writes become slow.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#database-bloated'
- name: requests fail
  interval: 1m
  input_series:
  - series: 'apiserver_request_total{job="infra-apiserver",group="socialweb.computer",code="200"}'
    values: '0+80x40'
  - series: 'apiserver_request_total{job="infra-apiserver",group="socialweb.computer",code="409"}'
    values: '0+10x40'
  - series: 'apiserver_request_total{job="infra-apiserver",group="socialweb.computer",code="503"}'
    values: '0+10x40'
  - series: 'apiserver_request_total{job="infra-apiserver",group="",code="500"}'
    values: '0+1000x40'
  alert_rule_test:
  - {eval_time: 5m, alertname: InfraAPIServerErrors, exp_alerts: []}
  - eval_time: 20m
    alertname: InfraAPIServerErrors
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: '10% of the requests for infras fail with 5xx'
        description: '503 means that a PDS is unavailable. 504 means that the outcome of a write is unknown.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#errors'
- name: one PDS is unreachable from both replicas, and another from one
  interval: 1m
  input_series:
  - series: 'infra_apiserver_repository_reachable{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '1x5 0x30'
  - series: 'infra_apiserver_repository_reachable{job="infra-apiserver",instance="b",workspace="default",atprotorepo="main"}'
    values: '1x5 0x30'
  - series: 'infra_apiserver_repository_reachable{job="infra-apiserver",instance="a",workspace="other",atprotorepo="main"}'
    values: '0x35'
  - series: 'infra_apiserver_repository_reachable{job="infra-apiserver",instance="b",workspace="other",atprotorepo="main"}'
    values: '1x35'
  - series: 'infra_apiserver_repository_streaming{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '0x35'
  - series: 'infra_apiserver_ingest_lag_seconds{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '0+60x35'
  alert_rule_test:
  - {eval_time: 9m, alertname: InfraAPIServerPDSUnreachable, exp_alerts: []}
  - eval_time: 20m
    alertname: InfraAPIServerPDSUnreachable
    exp_alerts:
    - exp_labels: {workspace: default, atprotorepo: main, severity: warning}
      exp_annotations:
        summary: 'No replica can reach the PDS of AtprotoRepo default/main'
        description: 'Consistent reads in its workspace and writes to its declarations return 503.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#pds-unreachable'
  - {eval_time: 30m, alertname: InfraAPIServerStreamDisconnected, exp_alerts: []}
  - {eval_time: 30m, alertname: InfraAPIServerIngestLag, exp_alerts: []}
- name: a PDS is slow
  interval: 1m
  input_series:
  - series: 'infra_apiserver_pds_request_duration_seconds_bucket{job="infra-apiserver",method="com.atproto.repo.putRecord",code="200",le="1"}'
    values: '0+90x60'
  - series: 'infra_apiserver_pds_request_duration_seconds_bucket{job="infra-apiserver",method="com.atproto.repo.putRecord",code="200",le="5"}'
    values: '0+100x60'
  - series: 'infra_apiserver_pds_request_duration_seconds_bucket{job="infra-apiserver",method="com.atproto.repo.putRecord",code="200",le="+Inf"}'
    values: '0+100x60'
  - series: 'infra_apiserver_pds_request_duration_seconds_bucket{job="infra-apiserver",method="com.atproto.sync.getRepo",code="200",le="5"}'
    values: '0x60'
  - series: 'infra_apiserver_pds_request_duration_seconds_bucket{job="infra-apiserver",method="com.atproto.sync.getRepo",code="200",le="+Inf"}'
    values: '0+5x60'
  alert_rule_test:
  - {eval_time: 10m, alertname: InfraAPIServerPDSSlow, exp_alerts: []}
  - eval_time: 40m
    alertname: InfraAPIServerPDSSlow
    exp_alerts:
    - exp_labels: {method: com.atproto.repo.putRecord, severity: warning}
      exp_annotations:
        summary: 'At the 99th percentile, com.atproto.repo.putRecord takes 4.6s'
        description: 'Consistent reads and writes of declarations are equally slow.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#pds-slow'
- name: an event source is not connected, and the views are behind
  interval: 1m
  input_series:
  - series: 'infra_apiserver_repository_reachable{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '1x40'
  - series: 'infra_apiserver_repository_streaming{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '0x40'
  - series: 'infra_apiserver_ingest_lag_seconds{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '0+60x40'
  alert_rule_test:
  - {eval_time: 10m, alertname: InfraAPIServerStreamDisconnected, exp_alerts: []}
  - {eval_time: 4m, alertname: InfraAPIServerIngestLag, exp_alerts: []}
  - eval_time: 20m
    alertname: InfraAPIServerStreamDisconnected
    exp_alerts:
    - exp_labels: {workspace: default, atprotorepo: main, severity: warning}
      exp_annotations:
        summary: 'The event source of AtprotoRepo default/main is not connected'
        description: 'Watches receive external edits only after a client performs a read.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#stream'
  - eval_time: 20m
    alertname: InfraAPIServerIngestLag
    exp_alerts:
    - exp_labels: {workspace: default, atprotorepo: main, severity: warning}
      exp_annotations:
        summary: 'Commits of AtprotoRepo default/main have not been ingested for 20m 0s'
        description: 'Watches and reads from the cache return stale objects.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#ingest'
- name: consistent reads fail
  interval: 1m
  input_series:
  - series: 'infra_apiserver_barrier_wait_duration_seconds_count{job="infra-apiserver",result="ok"}'
    values: '0+60x40'
  - series: 'infra_apiserver_barrier_wait_duration_seconds_count{job="infra-apiserver",result="failed"}'
    values: '0+20x40'
  alert_rule_test:
  - {eval_time: 8m, alertname: InfraAPIServerConsistentReadsFail, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraAPIServerConsistentReadsFail
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: '25% of the consistent lists fail'
        description: 'The repositories of their workspaces are unavailable, or ingestion is lagging.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#pds-unreachable'
- name: another client writes the same records
  interval: 1m
  input_series:
  - series: 'infra_apiserver_pds_swap_conflicts_total{job="infra-apiserver",resource="infras",operation="update"}'
    values: '0+20x60'
  - series: 'infra_apiserver_record_writes_total{job="infra-apiserver",resource="infras",operation="update",result="committed"}'
    values: '0+30x60'
  - series: 'infra_apiserver_pds_swap_conflicts_total{job="infra-apiserver",resource="ephemeralinfras",operation="update"}'
    values: '0+20x60'
  - series: 'infra_apiserver_record_writes_total{job="infra-apiserver",resource="ephemeralinfras",operation="update",result="committed"}'
    values: '0+300x60'
  alert_rule_test:
  - {eval_time: 10m, alertname: InfraAPIServerSwapConflictsHigh, exp_alerts: []}
  - eval_time: 40m
    alertname: InfraAPIServerSwapConflictsHigh
    exp_alerts:
    - exp_labels: {resource: infras, severity: warning}
      exp_annotations:
        summary: 'Many writes of infras conflict with external edits'
        description: 'Each conflict costs write points of the account, and clients get 409.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#conflicts'
- name: responses are lost
  interval: 1m
  input_series:
  - series: 'infra_apiserver_record_writes_total{job="infra-apiserver",resource="infras",operation="update",result="unknown"}'
    values: '0x10 0+1x30'
  - series: 'infra_apiserver_record_writes_total{job="infra-apiserver",resource="infras",operation="update",result="committed"}'
    values: '0+100x40'
  alert_rule_test:
  - {eval_time: 10m, alertname: InfraAPIServerWritesUnknown, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraAPIServerWritesUnknown
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 'The outcome of 15 writes in 15 minutes is unknown'
        description: 'PDS responses are being lost, and clients get 504. The server determines the outcome of each write by the deadline of its intent.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#unknown'
- name: an account runs out of write points
  interval: 1m
  input_series:
  - series: 'infra_apiserver_pds_write_points_left{job="infra-apiserver",instance="a",workspace="default",atprotorepo="main"}'
    values: '3000 2000 1000 499 100 _x30'
  - series: 'infra_apiserver_pds_requests_refused_total{job="infra-apiserver",reason="account_paused"}'
    values: '0x5 0+60x30'
  - series: 'infra_apiserver_pds_requests_refused_total{job="infra-apiserver",reason="own_rate"}'
    values: '0+1x35'
  alert_rule_test:
  - {eval_time: 2m, alertname: InfraAPIServerWritePointsLow, exp_alerts: []}
  - eval_time: 3m
    alertname: InfraAPIServerWritePointsLow
    exp_alerts:
    - exp_labels: {workspace: default, atprotorepo: main, severity: warning}
      exp_annotations:
        summary: 'The account of AtprotoRepo default/main has 499 write points left'
        description: 'When the points run out, writes of declarations get 429 and statuses are not published until the window ends.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#write-points'
  - {eval_time: 6m, alertname: InfraAPIServerThrottled, exp_alerts: []}
  - {eval_time: 30m, alertname: InfraAPIServerWritePointsLow, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraAPIServerThrottled
    exp_alerts:
    - exp_labels: {reason: account_paused, severity: warning}
      exp_annotations:
        summary: 'Requests to PDSes are throttled (account_paused)'
        description: 'Clients get 429.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#throttled'
- name: intents remain open
  interval: 1m
  input_series:
  - series: 'infra_apiserver_intents_pending{job="infra-apiserver",instance="a",state="expired"}'
    values: '0x5 2x30'
  - series: 'infra_apiserver_intents_pending{job="infra-apiserver",instance="b",state="expired"}'
    values: '0x5 2x30'
  alert_rule_test:
  - {eval_time: 8m, alertname: InfraAPIServerIntentsStuck, exp_alerts: []}
  - eval_time: 20m
    alertname: InfraAPIServerIntentsStuck
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: '2 writes were left unfinished and cannot be resolved'
        description: 'The declarations of the affected objects cannot be changed. The usual cause is an unavailable PDS.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#intents'
- name: a client writes invalid records
  interval: 1m
  input_series:
  - series: 'infra_apiserver_record_decode_errors_total{job="infra-apiserver",collection="computer.socialweb.infra"}'
    values: '0x5 1x40'
  alert_rule_test:
  - {eval_time: 5m, alertname: InfraAPIServerDecodeErrors, exp_alerts: []}
  - eval_time: 8m
    alertname: InfraAPIServerDecodeErrors
    exp_alerts:
    - exp_labels: {collection: computer.socialweb.infra, severity: info}
      exp_annotations:
        summary: 'Records of computer.socialweb.infra failed validation'
        description: 'Their objects keep the last valid declaration and have the condition RecordValid=False.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#invalid'
  - {eval_time: 30m, alertname: InfraAPIServerDecodeErrors, exp_alerts: []}
- name: an account is not resolved
  interval: 1m
  input_series:
  - series: 'infra_apiserver_repositories{job="infra-apiserver",instance="a",state="waiting"}'
    values: '1x40'
  alert_rule_test:
  - {eval_time: 14m, alertname: InfraAPIServerRepositoryWaiting, exp_alerts: []}
  - eval_time: 20m
    alertname: InfraAPIServerRepositoryWaiting
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: '1 AtprotoRepos can''t be mounted'
        description: 'Consistent reads of their objects return 503, but cached reads still work. Check the conditions of the AtprotoRepos for the cause.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#repository-waiting'
- name: statuses are not published
  interval: 1m
  input_series:
  - series: 'infra_apiserver_publisher_oldest_pending_seconds{job="infra-apiserver",instance="a"}'
    values: '0+60x40'
  - series: 'infra_apiserver_publisher_oldest_pending_seconds{job="infra-apiserver",instance="b"}'
    values: '0x40'
  alert_rule_test:
  - {eval_time: 12m, alertname: InfraAPIServerPublisherStalled, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraAPIServerPublisherStalled
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 'A status has not been published for 30m 0s'
        description: 'Records show an older status than their objects.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#publisher'
- name: no replica publishes
  interval: 1m
  input_series:
  - series: 'infra_apiserver_publisher_leading{job="infra-apiserver",instance="a"}'
    values: '1x5 0x30'
  - series: 'infra_apiserver_publisher_leading{job="infra-apiserver",instance="b"}'
    values: '0x35'
  alert_rule_test:
  - {eval_time: 8m, alertname: InfraAPIServerNoPublisher, exp_alerts: []}
  - eval_time: 20m
    alertname: InfraAPIServerNoPublisher
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 'No replica publishes statuses'
        description: 'The election in etcd has no winner.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#publisher'
- name: a certificate is not renewed
  interval: 1m
  input_series:
  - series: 'infra_apiserver_serving_certificate_expiration_timestamp_seconds{job="infra-apiserver",instance="a"}'
    values: '864000x80'
  - series: 'infra_apiserver_serving_certificate_expiration_timestamp_seconds{job="infra-apiserver",instance="b"}'
    values: '7776000x80'
  alert_rule_test:
  - {eval_time: 59m, alertname: InfraAPIServerCertificateExpiring, exp_alerts: []}
  - eval_time: 80m
    alertname: InfraAPIServerCertificateExpiring
    exp_alerts:
    - exp_labels: {instance: a, severity: warning}
      exp_annotations:
        summary: 'The serving certificate of a expires in 9d 22h 40m 0s'
        description: 'It should have been renewed by now. When it expires, the APIService becomes unavailable.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#certificate'
- name: an OAuth session is about to end
  interval: 1m
  input_series:
  - series: 'infra_apiserver_oauth_session_expiration_timestamp_seconds{job="infra-apiserver",instance="a",workspace="default",atprotorepo="alice"}'
    values: '345600x30'
  - series: 'infra_apiserver_oauth_session_expiration_timestamp_seconds{job="infra-apiserver",instance="a",workspace="default",atprotorepo="bob"}'
    values: '864000x30'
  alert_rule_test:
  - {eval_time: 14m, alertname: InfraAPIServerSessionExpiring, exp_alerts: []}
  - eval_time: 20m
    alertname: InfraAPIServerSessionExpiring
    exp_alerts:
    - exp_labels: {workspace: default, atprotorepo: alice, severity: warning}
      exp_annotations:
        summary: 'The OAuth session of default/alice ends within five days, or has ended'
        description: 'Log in again. Hosts delete the guests of an account that stops sending heartbeats.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#session'
- name: a healthy controller
  interval: 1m
  input_series:
  - series: 'infra_hosting_orphans{job="infra-controller",instance="a"}'
    values: '0x70 1x20'
  - series: 'infra_controller_workspaces{job="infra-controller",instance="a",state="bound"}'
    values: '5x90'
  - series: 'infra_controller_workspaces{job="infra-controller",instance="a",state="gone"}'
    values: '1x50 0x40'
  - series: 'infra_controller_workspace_rounds_total{job="infra-controller",instance="a",result="complete"}'
    values: '0+0.5x90'
  - series: 'infra_controller_workspace_rounds_total{job="infra-controller",instance="a",result="incomplete"}'
    values: '0+0.5x90'
  - series: 'up{job="infra-controller",instance="a"}'
    values: '1x60'
  - series: 'leader_election_master_status{job="infra-controller",instance="a",name="infra-controller"}'
    values: '1x20 0x40'
  - series: 'leader_election_master_status{job="infra-controller",instance="b",name="infra-controller"}'
    values: '0x21 1x39'
  - series: 'rest_client_requests_total{job="infra-controller",instance="a",code="200",method="GET",host="h"}'
    values: '0+100x60'
  - series: 'rest_client_requests_total{job="infra-controller",instance="a",code="503",method="GET",host="h"}'
    values: '0+1x60'
  - series: 'workqueue_queue_duration_seconds_bucket{job="infra-controller",instance="a",name="infra_controller",le="1"}'
    values: '0+100x60'
  - series: 'workqueue_queue_duration_seconds_bucket{job="infra-controller",instance="a",name="infra_controller",le="+Inf"}'
    values: '0+100x60'
  - series: 'infra_requester_contracts_total{job="infra-controller",instance="a",result="held"}'
    values: '0+1x60'
  - series: 'infra_requester_contracts_total{job="infra-controller",instance="a",result="failed"}'
    values: '0x10 0+1x10 10x40'
  alert_rule_test:
  - {eval_time: 55m, alertname: InfraControllerDown, exp_alerts: []}
  - {eval_time: 25m, alertname: InfraControllerNoLeader, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraControllerErrors, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraControllerSlow, exp_alerts: []}
  - {eval_time: 85m, alertname: InfraGuestsOrphaned, exp_alerts: []}
  - {eval_time: 85m, alertname: InfraWorkspaceGone, exp_alerts: []}
  - {eval_time: 85m, alertname: InfraWorkspacesUnchecked, exp_alerts: []}
  - {eval_time: 55m, alertname: InfraContractsFail, exp_alerts: []}
- name: an unhealthy controller
  interval: 1m
  input_series:
  - series: 'infra_hosting_orphans{job="infra-controller",instance="a"}'
    values: '3x90'
  - series: 'infra_controller_workspaces{job="infra-controller",instance="a",state="bound"}'
    values: '5x90'
  - series: 'infra_controller_workspaces{job="infra-controller",instance="a",state="gone"}'
    values: '2x90'
  - series: 'infra_controller_workspaces{job="infra-controller",instance="b",state="gone"}'
    values: '0x90'
  - series: 'infra_controller_workspace_rounds_total{job="infra-controller",instance="a",result="complete"}'
    values: '0+1x10 10x80'
  - series: 'infra_controller_workspace_rounds_total{job="infra-controller",instance="a",result="incomplete"}'
    values: '0x10 0+1x80'
  - series: 'up{job="infra-controller",instance="a"}'
    values: '1x39 0x20'
  - series: 'leader_election_master_status{job="infra-controller",instance="a",name="infra-controller"}'
    values: '0x60'
  - series: 'rest_client_requests_total{job="infra-controller",instance="a",code="200",method="GET",host="h"}'
    values: '0+75x60'
  - series: 'rest_client_requests_total{job="infra-controller",instance="a",code="503",method="GET",host="h"}'
    values: '0+20x60'
  - series: 'rest_client_requests_total{job="infra-controller",instance="a",code="<error>",method="GET",host="h"}'
    values: '0+5x60'
  - series: 'workqueue_queue_duration_seconds_bucket{job="infra-controller",instance="a",name="infra_controller",le="1"}'
    values: '0+90x60'
  - series: 'workqueue_queue_duration_seconds_bucket{job="infra-controller",instance="a",name="infra_controller",le="100"}'
    values: '0+100x60'
  - series: 'workqueue_queue_duration_seconds_bucket{job="infra-controller",instance="a",name="infra_controller",le="+Inf"}'
    values: '0+100x60'
  - series: 'infra_requester_contracts_total{job="infra-controller",instance="a",result="held"}'
    values: '0x60'
  - series: 'infra_requester_contracts_total{job="infra-controller",instance="a",result="failed"}'
    values: '0x10 6x50'
  alert_rule_test:
  - eval_time: 50m
    alertname: InfraControllerDown
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: No replica of infra-controller is responding
        description: Contracts are neither requested nor released, deadlines are not enforced, and deployments cannot finish deleting.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#controller-down
  - eval_time: 10m
    alertname: InfraControllerNoLeader
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: No replica of infra-controller is the leader
        description: No replica can acquire the Lease infra-controller.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#controller-down
  - eval_time: 40m
    alertname: InfraControllerErrors
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 25% of the controller's requests to the API fail
        description: The controller cannot reconcile objects that it cannot read. Deployments and their deadlines are delayed.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#controller-errors
  - eval_time: 40m
    alertname: InfraControllerSlow
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: At the 99th percentile, a deployment waits 1m 30s for the controller
        description: Contracts are requested, released and ended with the same delay.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#controller-slow
  - eval_time: 40m
    alertname: InfraContractsFail
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: More contracts fail than get a guest
        description: "6 ComputeContracts have failed within an hour."
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#contracts
  - eval_time: 61m
    alertname: InfraGuestsOrphaned
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: Guests of 3 deployments have no ManagedDeployment
        description: The guests keep running and do not count against any capacity or quota. The log of the hosting controller names them.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#orphans
  - eval_time: 61m
    alertname: InfraWorkspaceGone
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: "2 workspaces with objects don't bind the APIExport anymore, or were deleted"
        description: Their objects are kept and you keep paying for their guests until you release them or the workspaces are bound again.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#workspace-gone
  - eval_time: 75m
    alertname: InfraWorkspacesUnchecked
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: Listing the kcp workspaces that bind the APIExport has failed for 30 minutes
        description: Deleted workspaces are not detected, and their contracts are still requested.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#workspaces-unchecked
- name: workspaces are nearly full
  interval: 1m
  input_series:
  - series: 'infra_apiserver_workspace_objects{job="infra-apiserver",instance="a",workspace="one"}'
    values: '10x4 91x30'
  - series: 'infra_apiserver_workspace_objects{job="infra-apiserver",instance="b",workspace="one"}'
    values: '10x4 95x30'
  - series: 'infra_apiserver_workspace_objects{job="infra-apiserver",instance="a",workspace="two"}'
    values: '10x34'
  - series: 'infra_apiserver_workspace_bytes{job="infra-apiserver",instance="a",workspace="one"}'
    values: '100x34'
  - series: 'infra_apiserver_workspace_bytes{job="infra-apiserver",instance="a",workspace="two"}'
    values: '1000x34'
  - series: 'infra_apiserver_workspace_limit{job="infra-apiserver",instance="a",resource="objects"}'
    values: '100x34'
  - series: 'infra_apiserver_workspace_limit{job="infra-apiserver",instance="b",resource="objects"}'
    values: '100x34'
  - series: 'infra_apiserver_workspace_limit{job="infra-apiserver",instance="a",resource="bytes"}'
    values: '1000x34'
  alert_rule_test:
  - {eval_time: 4m, alertname: InfraAPIServerWorkspaceNearQuota, exp_alerts: []}
  - eval_time: 15m
    alertname: InfraAPIServerWorkspaceNearQuota
    exp_alerts:
    - exp_labels: {workspace: one, severity: info}
      exp_annotations:
        summary: 'The workspace one has 95% of its quota in use'
        description: 'At the limit, create requests in the workspace are rejected, and further records of its repositories are not served.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#quota'
    - exp_labels: {workspace: two, severity: info}
      exp_annotations:
        summary: 'The workspace two has 100% of its quota in use'
        description: 'At the limit, create requests in the workspace are rejected, and further records of its repositories are not served.'
        runbook_url: 'https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#quota'
- name: problems on the leader
  interval: 1m
  input_series:
  - series: 'infra_controller_problems{job="infra-controller",instance="a",severity="critical"}'
    values: '0x10 1x10 0x10'
  - series: 'infra_controller_problems{job="infra-controller",instance="a",severity="warning"}'
    values: '0x10 2x10 0x10'
  - series: 'infra_controller_problems{job="infra-controller",instance="b",severity="warning"}'
    values: '0x32'
  alert_rule_test:
  - {eval_time: 14m, alertname: InfraProblems, exp_alerts: []}
  - eval_time: 18m
    alertname: InfraProblems
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: "3 problems need attention"
        description: Run kubectl infra status to see each problem with its deadline and its remedy.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#problems
  - {eval_time: 25m, alertname: InfraProblems, exp_alerts: []}
- name: guests without a ComputeContract
  interval: 1m
  input_series:
  - series: 'infra_requester_orphaned_guests{job="infra-controller",instance="a"}'
    values: '0x10 2x30'
  - series: 'infra_requester_abandoned_guests{job="infra-controller",instance="a"}'
    values: '0x10 2x30'
  alert_rule_test:
  - {eval_time: 20m, alertname: InfraRentedGuestsOrphaned, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraRentedGuestsOrphaned
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 2 rented guests have no ComputeContract
        description: You are still paying for them. Run kubectl infra orphans, then adopt or release them.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#rented-orphans
  - {eval_time: 20m, alertname: InfraHeartbeatStale, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraHeartbeatStale
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: 2 guests of another installation have no heartbeat
        description: Their hosts will delete them about 12 days after the last heartbeat. Run kubectl infra takeover to keep them.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#rented-orphans
- name: overdue backups on the leader, and none on the standby
  interval: 1m
  input_series:
  - series: 'infra_backup_overdue_contracts{job="infra-controller",instance="a"}'
    values: '0x10 2x29 0x10'
  - series: 'infra_backup_overdue_contracts{job="infra-controller",instance="b"}'
    values: '0x51'
  alert_rule_test:
  - {eval_time: 20m, alertname: InfraBackupsOverdue, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraBackupsOverdue
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 2 guests have had no backup for two intervals
        description: If their hosts fail, all changes since their last backups are lost. The BackedUp condition of each ComputeContract gives the cause.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#backups-overdue
  - {eval_time: 45m, alertname: InfraBackupsOverdue, exp_alerts: []}
- name: a restore fails, and a final backup is abandoned
  interval: 1m
  input_series:
  - series: 'infra_backup_waiting_contracts{job="infra-controller",instance="a"}'
    values: '0x10 2x30'
  - series: 'infra_backup_final_backups_abandoned_total{job="infra-controller",instance="a"}'
    values: '0x25 1x100'
  alert_rule_test:
  - {eval_time: 20m, alertname: InfraRestoreFails, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraRestoreFails
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: 2 new guests cannot get their data
        description: Their user data has not run. The Restored condition of each ComputeContract gives the cause.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#restore-waits
  - {eval_time: 20m, alertname: InfraFinalBackupFailed, exp_alerts: []}
  - eval_time: 30m
    alertname: InfraFinalBackupFailed
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: A guest was released without a final backup
        description: Its last changes exist only on the disk that its host keeps for a limited time. Run kubectl infra undelete to get the disk back.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#final-backup
  - {eval_time: 100m, alertname: InfraFinalBackupFailed, exp_alerts: []}

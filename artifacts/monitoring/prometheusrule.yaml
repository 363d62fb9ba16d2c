# Written from rules.yaml: cd hack/monitoring && go test ./... -update
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: infra-apiserver
  namespace: infra-system
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
spec:
  groups:
  - name: infra-apiserver
    rules:
    - alert: InfraAPIServerDown
      expr: absent(up{job="infra-apiserver"} == 1)
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: No replica of infra-apiserver is responding
        description: Infras can be neither read nor written, and the APIService is unavailable.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#down
    - alert: InfraAPIServerReplicaDown
      expr: up{job="infra-apiserver"} == 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: The replica {{ $labels.instance }} of infra-apiserver is not responding
        description: The other replicas continue to serve. This replica serves no reads and takes no part in elections.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#down
    - alert: InfraAPIServerDatabaseBloated
      expr: |
        max(infra_apiserver_database_rows{job="infra-apiserver",state="dead"})
          >
        100000 + 2 * max(infra_apiserver_database_rows{job="infra-apiserver",state="live"})
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: PostgreSQL has {{ $value | humanize }} dead rows in the store
        description: Vacuum is not removing them. The store grows, and writes become slow.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#database-bloated
    - alert: InfraAPIServerErrors
      expr: |
        sum(rate(apiserver_request_total{job="infra-apiserver",group="socialweb.computer",code=~"5.."}[5m]))
          /
        sum(rate(apiserver_request_total{job="infra-apiserver",group="socialweb.computer"}[5m]))
          > 0.05
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value | humanizePercentage }} of the requests for infras fail with 5xx"
        description: 503 means that a PDS is unavailable. 504 means that the outcome of a write is unknown.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#errors
    - alert: InfraAPIServerPDSUnreachable
      expr: max by (workspace, atprotorepo) (infra_apiserver_repository_reachable{job="infra-apiserver"}) == 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: No replica can reach the PDS of AtprotoRepo {{ $labels.workspace }}/{{ $labels.atprotorepo }}
        description: Consistent reads in its workspace and writes to its declarations return 503.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#pds-unreachable
    - alert: InfraAPIServerPDSSlow
      expr: |
        histogram_quantile(0.99, sum by (method, le) (rate(
          infra_apiserver_pds_request_duration_seconds_bucket{job="infra-apiserver",method=~"com\\.atproto\\.(repo\\.(get|put|delete)Record|sync\\.getLatestCommit)"}[10m])))
          > 2
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: At the 99th percentile, {{ $labels.method }} takes {{ $value | humanizeDuration }}
        description: Consistent reads and writes of declarations are equally slow.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#pds-slow
    - alert: InfraAPIServerStreamDisconnected
      expr: |
        max by (workspace, atprotorepo) (infra_apiserver_repository_streaming{job="infra-apiserver"}) == 0
          and
        max by (workspace, atprotorepo) (infra_apiserver_repository_reachable{job="infra-apiserver"}) == 1
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: The event source of AtprotoRepo {{ $labels.workspace }}/{{ $labels.atprotorepo }} is not connected
        description: Watches receive external edits only after a client performs a read.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#stream
    - alert: InfraAPIServerIngestLag
      expr: |
        max by (workspace, atprotorepo) (infra_apiserver_ingest_lag_seconds{job="infra-apiserver"}) > 60
          and
        max by (workspace, atprotorepo) (infra_apiserver_repository_reachable{job="infra-apiserver"}) == 1
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: Commits of AtprotoRepo {{ $labels.workspace }}/{{ $labels.atprotorepo }} have not been ingested for {{ $value | humanizeDuration }}
        description: Watches and reads from the cache return stale objects.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#ingest
    - alert: InfraAPIServerConsistentReadsFail
      expr: |
        sum(rate(infra_apiserver_barrier_wait_duration_seconds_count{job="infra-apiserver",result="failed"}[10m]))
          /
        sum(rate(infra_apiserver_barrier_wait_duration_seconds_count{job="infra-apiserver"}[10m]))
          > 0.1
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value | humanizePercentage }} of the consistent lists fail"
        description: The repositories of their workspaces are unavailable, or ingestion is lagging.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#pds-unreachable
    - alert: InfraAPIServerSwapConflictsHigh
      expr: |
        sum by (resource) (rate(infra_apiserver_pds_swap_conflicts_total{job="infra-apiserver"}[15m])) > 0.1
          and
        sum by (resource) (rate(infra_apiserver_pds_swap_conflicts_total{job="infra-apiserver"}[15m]))
          > 0.25 * sum by (resource) (rate(infra_apiserver_record_writes_total{job="infra-apiserver"}[15m]))
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: Many writes of {{ $labels.resource }} conflict with external edits
        description: Each conflict costs write points of the account, and clients get 409.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#conflicts
    - alert: InfraAPIServerWritesUnknown
      expr: sum(increase(infra_apiserver_record_writes_total{job="infra-apiserver",result="unknown"}[15m])) > 5
      labels:
        severity: warning
      annotations:
        summary: The outcome of {{ $value | humanize }} writes in 15 minutes is unknown
        description: PDS responses are being lost, and clients get 504. The server determines the outcome of each write by the deadline of its intent.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#unknown
    - alert: InfraAPIServerWritePointsLow
      expr: min by (workspace, atprotorepo) (infra_apiserver_pds_write_points_left{job="infra-apiserver"}) < 500
      labels:
        severity: warning
      annotations:
        summary: The account of AtprotoRepo {{ $labels.workspace }}/{{ $labels.atprotorepo }} has {{ $value }} write points left
        description: When the points run out, writes of declarations get 429 and statuses are not published until the window ends.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#write-points
    - alert: InfraAPIServerThrottled
      expr: sum by (reason) (rate(infra_apiserver_pds_requests_refused_total{job="infra-apiserver"}[5m])) > 0.1
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: Requests to PDSes are throttled ({{ $labels.reason }})
        description: Clients get 429.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#throttled
    - alert: InfraAPIServerIntentsStuck
      expr: max(infra_apiserver_intents_pending{job="infra-apiserver",state="expired"}) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} writes were left unfinished and cannot be resolved"
        description: The declarations of the affected objects cannot be changed. The usual cause is an unavailable PDS.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#intents
    - alert: InfraAPIServerDecodeErrors
      expr: sum by (collection) (increase(infra_apiserver_record_decode_errors_total{job="infra-apiserver"}[15m])) > 0
      labels:
        severity: info
      annotations:
        summary: Records of {{ $labels.collection }} failed validation
        description: Their objects keep the last valid declaration and have the condition RecordValid=False.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#invalid
    - alert: InfraAPIServerRepositoryWaiting
      expr: max(infra_apiserver_repositories{job="infra-apiserver",state="waiting"}) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} AtprotoRepos can't be mounted"
        description: Consistent reads of their objects return 503, but cached reads still work. Check the conditions of the AtprotoRepos for the cause.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#repository-waiting
    - alert: InfraAPIServerPublisherStalled
      expr: max(infra_apiserver_publisher_oldest_pending_seconds{job="infra-apiserver"}) > 600
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: A status has not been published for {{ $value | humanizeDuration }}
        description: Records show an older status than their objects.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#publisher
    - alert: InfraAPIServerNoPublisher
      expr: sum(infra_apiserver_publisher_leading{job="infra-apiserver"}) == 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: No replica publishes statuses
        description: The election in etcd has no winner.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#publisher
    - alert: InfraAPIServerCertificateExpiring
      expr: |
        min by (instance) (infra_apiserver_serving_certificate_expiration_timestamp_seconds{job="infra-apiserver"}) - time()
          < 14 * 24 * 3600
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: The serving certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
        description: It should have been renewed by now. When it expires, the APIService becomes unavailable.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#certificate
    - alert: InfraAPIServerSessionExpiring
      expr: |
        max by (workspace, atprotorepo) (infra_apiserver_oauth_session_expiration_timestamp_seconds{job="infra-apiserver"}) - time()
          < 5 * 24 * 3600
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: The OAuth session of {{ $labels.workspace }}/{{ $labels.atprotorepo }} ends within five days, or has ended
        description: Log in again. Hosts delete the guests of an account that stops sending heartbeats.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#session
    - alert: InfraAPIServerWorkspaceNearQuota
      expr: |
        max by (workspace) (infra_apiserver_workspace_objects{job="infra-apiserver",workspace!="default"})
          / on () group_left ()
        max(infra_apiserver_workspace_limit{job="infra-apiserver",resource="objects"})
          > 0.9
          or
        max by (workspace) (infra_apiserver_workspace_bytes{job="infra-apiserver",workspace!="default"})
          / on () group_left ()
        max(infra_apiserver_workspace_limit{job="infra-apiserver",resource="bytes"})
          > 0.9
      for: 5m
      labels:
        severity: info
      annotations:
        summary: The workspace {{ $labels.workspace }} has {{ $value | humanizePercentage }} of its quota in use
        description: At the limit, create requests in the workspace are rejected, and further records of its repositories are not served.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#quota
  - name: infra-controller
    rules:
    - alert: InfraControllerDown
      expr: absent(up{job="infra-controller"} == 1)
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: No replica of infra-controller is responding
        description: Contracts are neither requested nor released, deadlines are not enforced, and deployments cannot finish deleting.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#controller-down
    - alert: InfraControllerNoLeader
      expr: sum(leader_election_master_status{job="infra-controller",name="infra-controller"}) == 0
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: No replica of infra-controller is the leader
        description: No replica can acquire the Lease infra-controller.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#controller-down
    - alert: InfraControllerErrors
      expr: |
        sum(rate(rest_client_requests_total{job="infra-controller",code=~"5..|403|<error>"}[10m]))
          /
        sum(rate(rest_client_requests_total{job="infra-controller"}[10m]))
          > 0.2
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value | humanizePercentage }} of the controller's requests to the API fail"
        description: The controller cannot reconcile objects that it cannot read. Deployments and their deadlines are delayed.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#controller-errors
    - alert: InfraControllerSlow
      expr: |
        histogram_quantile(0.99, sum by (le) (rate(workqueue_queue_duration_seconds_bucket{job="infra-controller",name=~"infra_(controller|requester|bidder|hosting)"}[10m])))
          > 30
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: At the 99th percentile, a deployment waits {{ $value | humanizeDuration }} for the controller
        description: Contracts are requested, released and ended with the same delay.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#controller-slow
    - alert: InfraContractsFail
      expr: |
        sum(increase(infra_requester_contracts_total{job="infra-controller",result="failed"}[1h])) > 2
          and
        sum(increase(infra_requester_contracts_total{job="infra-controller",result="failed"}[1h]))
          >
        sum(increase(infra_requester_contracts_total{job="infra-controller",result="held"}[1h]))
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: More contracts fail than get a guest
        description: "{{ $value | humanize }} ComputeContracts have failed within an hour."
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#contracts
    - alert: InfraProblems
      expr: sum(max by (severity) (infra_controller_problems{job="infra-controller"})) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} problems need attention"
        description: Run kubectl infra status to see each problem with its deadline and its remedy.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#problems
    - alert: InfraRentedGuestsOrphaned
      expr: max(infra_requester_orphaned_guests{job="infra-controller"}) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} rented guests have no ComputeContract"
        description: You are still paying for them. Run kubectl infra orphans, then adopt or release them.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#rented-orphans
    - alert: InfraHeartbeatStale
      expr: max(infra_requester_abandoned_guests{job="infra-controller"}) > 0
      for: 15m
      labels:
        severity: critical
      annotations:
        summary: "{{ $value }} guests of another installation have no heartbeat"
        description: Their hosts will delete them about 12 days after the last heartbeat. Run kubectl infra takeover to keep them.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#rented-orphans
    - alert: InfraBackupsOverdue
      expr: max(infra_backup_overdue_contracts{job="infra-controller"}) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} guests have had no backup for two intervals"
        description: If their hosts fail, all changes since their last backups are lost. The BackedUp condition of each ComputeContract gives the cause.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#backups-overdue
    - alert: InfraRestoreFails
      expr: max(infra_backup_waiting_contracts{job="infra-controller"}) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} new guests cannot get their data"
        description: Their user data has not run. The Restored condition of each ComputeContract gives the cause.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#restore-waits
    - alert: InfraFinalBackupFailed
      expr: sum(increase(infra_backup_final_backups_abandoned_total{job="infra-controller"}[1h])) > 0
      labels:
        severity: warning
      annotations:
        summary: A guest was released without a final backup
        description: Its last changes exist only on the disk that its host keeps for a limited time. Run kubectl infra undelete to get the disk back.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#final-backup
    - alert: InfraGuestsOrphaned
      expr: max(infra_hosting_orphans{job="infra-controller"}) > 0
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: Guests of {{ $value }} deployments have no ManagedDeployment
        description: The guests keep running and do not count against any capacity or quota. The log of the hosting controller names them.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#orphans
    - alert: InfraWorkspaceGone
      expr: max(infra_controller_workspaces{job="infra-controller",state="gone"}) > 0
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} workspaces with objects don't bind the APIExport anymore, or were deleted"
        description: Their objects are kept and you keep paying for their guests until you release them or the workspaces are bound again.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#workspace-gone
    - alert: InfraWorkspacesUnchecked
      expr: |
        sum(increase(infra_controller_workspace_rounds_total{job="infra-controller",result="incomplete"}[30m])) > 0
          unless
        sum(increase(infra_controller_workspace_rounds_total{job="infra-controller",result="complete"}[30m])) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: Listing the kcp workspaces that bind the APIExport has failed for 30 minutes
        description: Deleted workspaces are not detected, and their contracts are still requested.
        runbook_url: https://socialweb.computer/infra-apiserver/docs/troubleshooting.md#workspaces-unchecked

# Each series stays just short of its threshold for 30 minutes, then crosses it.
rule_files: [../../examples/prometheus/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: sediment_segments{topic="t",partition="0"}
        values: 1000+0x29 1001+0x30
    alert_rule_test:
      - { alertname: SedimentTooManySegments, eval_time: 30m }
      - alertname: SedimentTooManySegments
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: warning, topic: t, partition: "0" }
            exp_annotations: { summary: "t-0 has over 1,000 segments" }

  - interval: 1m
    input_series:
      - series: sediment_store_limit_unreachable{instance="a"}
        values: 0+0x29 1+0x19 0+0x10
      - series: sediment_store_limit_unenrolled{instance="a",topic="audit"}
        values: _x30 1+0x19 stale
      - series: sediment_store_limit_unreachable{instance="held"}
        values: 0+0x29 1+0x19 0+0x10
    alert_rule_test:
      - { alertname: SedimentStoreLimitUnreachable, eval_time: 30m }
      - alertname: SedimentStoreLimitUnreachable
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, topic: audit }
            exp_annotations: { summary: "store.max.bytes cannot be reached; audit is not enrolled" }
          - exp_labels: { severity: warning, instance: held }
            exp_annotations: { summary: "store.max.bytes cannot be reached" }
      - { alertname: SedimentStoreLimitUnreachable, eval_time: 51m }

  - interval: 1m
    input_series:
      - series: sediment_last_clean_seconds{topic="t",partition="0"}
        values: 300+0x29 301+0x30
    alert_rule_test:
      - { alertname: SedimentCleanerSlow, eval_time: 30m }
      - alertname: SedimentCleanerSlow
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: warning, topic: t, partition: "0" }
            exp_annotations: { summary: "t-0 took over 5 minutes to compact" }

  - interval: 1m
    input_series:
      - series: sediment_uncleanable{topic="t",partition="0"}
        values: 0+0x29 1+0x30
    alert_rule_test:
      - { alertname: SedimentCleanerFailed, eval_time: 30m }
      - alertname: SedimentCleanerFailed
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: critical, topic: t, partition: "0" }
            exp_annotations: { summary: "t-0 cannot be compacted" }

  - interval: 1m
    input_series:
      - series: sediment_unretained_partitions
        values: 0+0x29 1+0x30
    alert_rule_test:
      - { alertname: SedimentRetentionFailed, eval_time: 30m }
      - alertname: SedimentRetentionFailed
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "Retention is failing" }

  - interval: 1m
    input_series:
      - series: sediment_maintenance_age_seconds
        values: 300+0x29 3601+0x30
    alert_rule_test:
      - { alertname: SedimentMaintenanceStalled, eval_time: 30m }
      - alertname: SedimentMaintenanceStalled
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "Maintenance has not run for an hour" }

  - interval: 1m
    input_series:
      - series: sediment_size_bytes{topic="t",partition="0"}
        values: 1200+0x29 1201+0x30
      - series: sediment_size_limit_bytes{topic="t",partition="0"}
        values: 1000+0x29 1000+0x30
    alert_rule_test:
      - { alertname: SedimentPartitionOverLimit, eval_time: 30m }
      - alertname: SedimentPartitionOverLimit
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: warning, topic: t, partition: "0" }
            exp_annotations: { summary: "t-0 exceeds its size limit" }

  - interval: 1m
    input_series:
      - series: sediment_size_bytes{topic="t",partition="0"}
        values: 50000000000+0x29 50000000001+0x30
    alert_rule_test:
      - { alertname: SedimentPartitionLarge, eval_time: 30m }
      - alertname: SedimentPartitionLarge
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: warning, topic: t, partition: "0" }
            exp_annotations: { summary: "t-0 exceeds 50 GB and has no cap" }

  - interval: 1m
    input_series:
      - series: sediment_disk_free_bytes
        values: 31+0x29 30+0x30
      - series: sediment_disk_size_bytes
        values: 100+0x29 100+0x30
    alert_rule_test:
      - { alertname: SedimentDisk70, eval_time: 30m }
      - alertname: SedimentDisk70
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: info }
            exp_annotations: { summary: "The disk is at least 70% full" }

  - interval: 1m
    input_series:
      - series: sediment_disk_free_bytes
        values: 16+0x29 15+0x30
      - series: sediment_disk_size_bytes
        values: 100+0x29 100+0x30
    alert_rule_test:
      - { alertname: SedimentDisk85, eval_time: 30m }
      - alertname: SedimentDisk85
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "The disk is at least 85% full" }

  - interval: 1m
    input_series:
      - series: sediment_disk_free_bytes
        values: 6+0x29 5+0x30
      - series: sediment_disk_size_bytes
        values: 100+0x29 100+0x30
    alert_rule_test:
      - { alertname: SedimentDisk95, eval_time: 30m }
      - alertname: SedimentDisk95
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "The disk is at least 95% full" }

  - interval: 1m
    input_series:
      - series: sediment_consumer_group_retention_used_ratio{group="g",topic="t",partition="0"}
        values: 0.79+0x29 0.8+0x30
    alert_rule_test:
      - { alertname: SedimentLagNearRetention, eval_time: 30m }
      - alertname: SedimentLagNearRetention
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: critical, group: g, topic: t }
            exp_annotations: { summary: "Group g may lose unread records of t" }

  - interval: 1m
    input_series:
      - series: sediment_consumer_group_held_records{group="g",topic="t",partition="0"}
        values: 5+0x1500
      - series: sediment_consumer_group_held_records{group="live",topic="t",partition="0"}
        values: 5+0x1500
      - series: sediment_consumer_group_offset{group="live",topic="t",partition="0"}
        values: 0+1x1500
    alert_rule_test:
      - { alertname: SedimentRecordsHeld, eval_time: 23h }
      - alertname: SedimentRecordsHeld
        eval_time: 25h
        exp_alerts:
          - exp_labels: { severity: warning, group: g, topic: t }
            exp_annotations: { summary: "Stopped group g holds records of t" }

  - interval: 1m
    input_series:
      - series: sediment_unread_deleted_records_total{topic="t",partition="0"}
        values: 7+0x29 9+0x90
    alert_rule_test:
      - { alertname: SedimentUnreadDeleted, eval_time: 29m }
      - alertname: SedimentUnreadDeleted
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: critical, topic: t, partition: "0" }
            exp_annotations: { summary: "retention.bytes deleted unread records of t" }
      - { alertname: SedimentUnreadDeleted, eval_time: 95m }

  - interval: 1m
    input_series:
      - series: sediment_remote_failed{topic="t",partition="0"}
        values: 0+0x29 1+0x30
    alert_rule_test:
      - { alertname: SedimentTierFailed, eval_time: 34m }
      - alertname: SedimentTierFailed
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: critical, topic: t, partition: "0" }
            exp_annotations: { summary: "t-0 cannot update the remote tier" }

  - interval: 1m
    input_series:
      - series: sediment_remote_copy_lag_segments{topic="t",partition="0"}
        values: 2+0x29 3+0x30
    alert_rule_test:
      - { alertname: SedimentTierCopyLag, eval_time: 59m }
      - alertname: SedimentTierCopyLag
        eval_time: 60m
        exp_alerts:
          - exp_labels: { severity: warning, topic: t, partition: "0" }
            exp_annotations: { summary: "t-0 has a backlog of uploads" }

  - interval: 1m
    input_series:
      - series: sediment_remote_fetch_errors_total{topic="t",partition="0"}
        values: 4+0x29 5+0x30
    alert_rule_test:
      - { alertname: SedimentTierFetchErrors, eval_time: 30m }
      - alertname: SedimentTierFetchErrors
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: warning, topic: t, partition: "0" }
            exp_annotations: { summary: "t-0 has failed remote reads" }

  - interval: 1m
    input_series:
      - series: sediment_remote_pending_deletions
        values: 0+0x29 1+0x60
    alert_rule_test:
      - { alertname: SedimentTierDeletionPending, eval_time: 89m }
      - alertname: SedimentTierDeletionPending
        eval_time: 90m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "Deleted topics still have remote objects" }

  # Store a exports every 15 minutes; b stops after 30 minutes, and c's file is then removed.
  - interval: 1m
    input_series:
      - series: sediment_export_timestamp_seconds{store="a"}
        values: 0+0x14 900+0x14 1800+0x14 2700+0x14 3600+0x14
      - series: sediment_export_timestamp_seconds{store="b"}
        values: 0+60x30 1800+0x40
      - series: sediment_export_timestamp_seconds{store="c"}
        values: 0+60x30 stale
    alert_rule_test:
      - { alertname: SedimentExportStale, eval_time: 16m }
      - { alertname: SedimentExportStale, eval_time: 55m }
      - { alertname: SedimentExportMissing, eval_time: 40m }
      - alertname: SedimentExportStale
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: critical, store: b }
            exp_annotations: { summary: "The metrics have not been updated for 30 minutes" }
      - alertname: SedimentExportMissing
        eval_time: 50m
        exp_alerts:
          - exp_labels: { severity: critical, store: c }
            exp_annotations: { summary: "The metrics are missing" }

  - interval: 1m
    input_series: []
    alert_rule_test:
      - alertname: SedimentExportMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "The metrics are missing" }

  # After 10 minutes, mirror a is killed and b fails. Mirror c stays healthy.
  - interval: 1m
    input_series:
      - series: sediment_export_timestamp_seconds{store="s"}
        values: 0+60x40
      - series: sediment_mirror_success_timestamp_seconds{store="s",group="a",topic="t"}
        values: 0+60x10 600+0x29
      - series: sediment_mirror_success_timestamp_seconds{store="s",group="b",topic="t"}
        values: 0+60x10 600+0x29
      - series: sediment_mirror_success_timestamp_seconds{store="s",group="c",topic="t"}
        values: 0+60x40
      - series: sediment_mirror_failed{store="s",group="a",topic="t"}
        values: 0+0x40
      - series: sediment_mirror_failed{store="s",group="b",topic="t"}
        values: 0+0x10 1+0x29
      - series: sediment_mirror_oldest_unsent_age_seconds{store="s",group="a",topic="t"}
        values: 0+0x10 60+60x29
    alert_rule_test:
      - { alertname: SedimentMirrorFailed, eval_time: 10m }
      - alertname: SedimentMirrorFailed
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, store: s, group: b, topic: t }
            exp_annotations: { summary: "Mirror b of t has failed" }
      - { alertname: SedimentMirrorStalled, eval_time: 20m }
      - alertname: SedimentMirrorStalled
        eval_time: 21m
        exp_alerts:
          - exp_labels: { severity: critical, store: s, group: a, topic: t }
            exp_annotations: { summary: "Mirror a of t makes no progress" }
      - { alertname: SedimentMirrorBehind, eval_time: 30m }
      - alertname: SedimentMirrorBehind
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: warning, store: s, group: a, topic: t }
            exp_annotations: { summary: "Mirror a of t is over 15 minutes behind" }

  # Mirror a keeps having errors; those of b end with a short outage.
  - interval: 1m
    input_series:
      - series: sediment_mirror_errors_total{store="s",group="a",topic="t"}
        values: 0+2x90
      - series: sediment_mirror_errors_total{store="s",group="b",topic="t"}
        values: 0+20x5 100+0x84
      - series: sediment_mirror_lost_records_total{store="s",group="a",topic="t"}
        values: 0+0x9 5+0x80
      - series: sediment_mirror_dead_letters_total{store="s",group="a",topic="t"}
        values: 0+0x9 1+0x80
    alert_rule_test:
      - { alertname: SedimentMirrorErrors, eval_time: 30m }
      - alertname: SedimentMirrorErrors
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, store: s, group: a, topic: t }
            exp_annotations: { summary: "Mirror a of t has frequent errors" }
      - { alertname: SedimentMirrorLoss, eval_time: 9m }
      - alertname: SedimentMirrorLoss
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, store: s, group: a, topic: t }
            exp_annotations: { summary: "Mirror a has missed records of t" }
      - { alertname: SedimentMirrorLoss, eval_time: 80m }
      - { alertname: SedimentMirrorDeadLetters, eval_time: 9m }
      - alertname: SedimentMirrorDeadLetters
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, store: s, group: a, topic: t }
            exp_annotations: { summary: "Mirror a of t has new dead letters" }

  # Mirror a keeps warning; the target of b is corrected at once.
  - interval: 1m
    input_series:
      - series: sediment_mirror_warnings{store="s",group="a",topic="t"}
        values: 1+0x10
      - series: sediment_mirror_warnings{store="s",group="b",topic="t"}
        values: 1 1 0+0x8
    alert_rule_test:
      - alertname: SedimentMirrorWarnings
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, store: s, group: a, topic: t }
            exp_annotations: { summary: "Mirror a of t has warnings" }

  # After 10 minutes, job a is killed, b fails, and c restarts with a warning.
  - interval: 1m
    input_series:
      - series: sediment_job_running{group="a"}
        values: 1+0x9 0+0x20
      - series: sediment_job_running{group="b"}
        values: 1+0x9 0+0x20
      - series: sediment_job_running{group="c"}
        values: 1+0x9 0 0 1+0x18
      - series: sediment_job_failed{group="a"}
        values: 0+0x30
      - series: sediment_job_failed{group="b"}
        values: 0+0x9 1+0x20
      - series: sediment_job_warnings{group="a"}
        values: 0+0x30
      - series: sediment_job_warnings{group="c"}
        values: 0+0x11 1+0x18
      - series: sediment_retrying{work="job"}
        values: 0 1 1 1 0+0x26
      - series: sediment_retrying{work="table"}
        values: 0+0x9 1+0x20
    alert_rule_test:
      - { alertname: SedimentRetrying, eval_time: 14m }
      - alertname: SedimentRetrying
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, work: table }
            exp_annotations: { summary: "A table has been retrying for five minutes" }
      - { alertname: SedimentJobFailed, eval_time: 10m }
      - alertname: SedimentJobFailed
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, group: b }
            exp_annotations: { summary: "Job b has failed" }
      - { alertname: SedimentJobNotRunning, eval_time: 14m }
      - alertname: SedimentJobNotRunning
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, group: a }
            exp_annotations: { summary: "Job a is not running" }
      - { alertname: SedimentJobWarnings, eval_time: 16m }
      - alertname: SedimentJobWarnings
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, group: c }
            exp_annotations: { summary: "Job c has warnings" }

  # The row of job a is corrected within five minutes, and those of job b later.
  - interval: 1m
    input_series:
      - series: sediment_job_failing_rows{group="a"}
        values: 0 1 1 1 0+0x20
      - series: sediment_job_failing_rows{group="b"}
        values: 0 2+0x9 0+0x13
    alert_rule_test:
      - { alertname: SedimentJobFailingRows, eval_time: 5m }
      - alertname: SedimentJobFailingRows
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, group: b }
            exp_annotations: { summary: "The views of job b have rows that fail" }
      - { alertname: SedimentJobFailingRows, eval_time: 11m }

  # Job a counts a record, and later restarts from 0. Job b has a count at its first scrape.
  - interval: 1m
    input_series:
      - series: sediment_job_dead_letters_total{group="a"}
        values: 0+0x9 1+0x64 0+0x20
      - series: sediment_job_dead_letters_total{group="b"}
        values: _x10 3+0x85
      - series: sediment_job_late_records_total{group="a"}
        values: 0+0x19 1+0x64 0+0x20
      - series: sediment_job_late_records_total{group="b"}
        values: _x20 3+0x85
    alert_rule_test:
      - { alertname: SedimentJobDeadLetters, eval_time: 9m }
      - alertname: SedimentJobDeadLetters
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, group: a }
            exp_annotations: { summary: "Job a has new dead letters" }
          - exp_labels: { severity: warning, group: b }
            exp_annotations: { summary: "Job b has new dead letters" }
      - { alertname: SedimentJobDeadLetters, eval_time: 80m }
      - { alertname: SedimentJobLateRecords, eval_time: 19m }
      - alertname: SedimentJobLateRecords
        eval_time: 21m
        exp_alerts:
          - exp_labels: { severity: warning, group: a }
            exp_annotations: { summary: "Job a has new late records" }
          - exp_labels: { severity: warning, group: b }
            exp_annotations: { summary: "Job b has new late records" }
      - { alertname: SedimentJobLateRecords, eval_time: 90m }

  - interval: 1m
    input_series:
      - series: sediment_queue_backlog{group="g",topic="t"}
        values: 10000+0x29 10001+0x19 0+0x9
    alert_rule_test:
      - { alertname: SedimentQueueBacklog, eval_time: 44m }
      - alertname: SedimentQueueBacklog
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: warning, group: g, topic: t }
            exp_annotations: { summary: "Queue g of t has a large backlog" }
      - { alertname: SedimentQueueBacklog, eval_time: 50m }

  - interval: 1m
    input_series:
      - series: sediment_queue_oldest_age_seconds{group="g",topic="t"}
        values: 900+0x29 901+0x19 0+0x9
    alert_rule_test:
      - { alertname: SedimentQueueOld, eval_time: 34m }
      - alertname: SedimentQueueOld
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: warning, group: g, topic: t }
            exp_annotations: { summary: "Queue g of t has an old unfinished record" }
      - { alertname: SedimentQueueOld, eval_time: 50m }

  - interval: 1m
    input_series:
      - series: sediment_queue_dead_letters{group="g",topic="t"}
        values: 0+0x29 1+0x19 0+0x9
    alert_rule_test:
      - { alertname: SedimentQueueDeadLetters, eval_time: 29m }
      - alertname: SedimentQueueDeadLetters
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, group: g, topic: t }
            exp_annotations: { summary: "Queue g of t has dead letters" }
      - { alertname: SedimentQueueDeadLetters, eval_time: 50m }

  - interval: 1m
    input_series:
      - series: sediment_queue_expired_records_total{group="g",topic="t"}
        values: 2+0x29 3+0x70
    alert_rule_test:
      - { alertname: SedimentQueueExpiry, eval_time: 29m }
      - alertname: SedimentQueueExpiry
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, group: g, topic: t }
            exp_annotations: { summary: "Records of t have expired before queue g finished them" }
      - { alertname: SedimentQueueExpiry, eval_time: 95m }

  - interval: 1m
    input_series:
      - series: sediment_queue_lost_records_total{group="a",topic="t"}
        values: 2+0x29 3+0x70
      - series: sediment_queue_resets_total{group="b",topic="t"}
        values: 0+0x29 1+0x70
    alert_rule_test:
      - { alertname: SedimentQueueLoss, eval_time: 29m }
      - alertname: SedimentQueueLoss
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: critical, group: a, topic: t }
            exp_annotations: { summary: "Queue a of t may have lost records" }
          - exp_labels: { severity: critical, group: b, topic: t }
            exp_annotations: { summary: "Queue b of t may have lost records" }
      - { alertname: SedimentQueueLoss, eval_time: 95m }

  - interval: 1m
    input_series:
      - series: sediment_queue_unreadable{group="g",topic="t"}
        values: 0+0x29 1+0x19 0+0x9
    alert_rule_test:
      - { alertname: SedimentQueueUnreadable, eval_time: 34m }
      - alertname: SedimentQueueUnreadable
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: critical, group: g, topic: t }
            exp_annotations: { summary: "The state of queue g of t cannot be read" }
      - { alertname: SedimentQueueUnreadable, eval_time: 50m }

# Alert rules for `sediment metrics` and store:metrics(). Adjust the thresholds to your store.
# `sediment explain TOPIC` and `sediment plan` show the cause of most alerts.
groups:
  - name: sediment
    rules:
      # The textfile collector serves its last file for ever, which silences the other alerts.
      # If you export less often than every 15 minutes, widen the range and `for`.
      - alert: SedimentExportStale
        expr: >-
          changes(sediment_export_timestamp_seconds[15m]) == 0
          and sediment_export_timestamp_seconds
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The metrics have not been updated for 30 minutes"

      # One store's series have disappeared within the last day, or there are none at all.
      - alert: SedimentExportMissing
        expr: >-
          (max_over_time(sediment_export_timestamp_seconds[1d])
            unless sediment_export_timestamp_seconds)
          or absent_over_time(sediment_export_timestamp_seconds[1d])
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The metrics are missing"

      - alert: SedimentTooManySegments
        expr: sediment_segments > 1000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} has over 1,000 segments"

      - alert: SedimentStoreLimitUnreachable
        expr: >-
          sediment_store_limit_unenrolled == 1
          or ignoring (topic) sediment_store_limit_unreachable == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: >-
            store.max.bytes cannot be
            reached{{ with $labels.topic }}; {{ . }} is not enrolled{{ end }}

      - alert: SedimentCleanerSlow
        expr: sediment_last_clean_seconds > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} took over 5 minutes to compact"

      - alert: SedimentCleanerFailed
        expr: sediment_uncleanable == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} cannot be compacted"

      - alert: SedimentRetentionFailed
        expr: sediment_unretained_partitions > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Retention is failing"

      - alert: SedimentMaintenanceStalled
        expr: sediment_maintenance_age_seconds > 3600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Maintenance has not run for an hour"

      - alert: SedimentPartitionOverLimit
        expr: sediment_size_bytes > 1.2 * sediment_size_limit_bytes
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} exceeds its size limit"

      - alert: SedimentPartitionLarge
        expr: sediment_size_bytes > 50e9 unless sediment_size_limit_bytes
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} exceeds 50 GB and has no cap"

      - alert: SedimentDisk70
        expr: >-
          (sediment_disk_size_bytes - sediment_disk_free_bytes) / sediment_disk_size_bytes >= 0.70
        for: 15m
        labels: { severity: info }
        annotations:
          summary: "The disk is at least 70% full"

      - alert: SedimentDisk85
        expr: >-
          (sediment_disk_size_bytes - sediment_disk_free_bytes) / sediment_disk_size_bytes >= 0.85
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk is at least 85% full"

      - alert: SedimentDisk95
        expr: >-
          (sediment_disk_size_bytes - sediment_disk_free_bytes) / sediment_disk_size_bytes >= 0.95
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk is at least 95% full"

      - alert: SedimentLagNearRetention
        expr: max without (partition) (sediment_consumer_group_retention_used_ratio) >= 0.8
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} may lose unread records of {{ $labels.topic }}"

      # The topic grows until the group runs again. Raise `for` if a group runs less often.
      - alert: SedimentRecordsHeld
        expr: >-
          sum without (partition) (sediment_consumer_group_held_records > 0
            unless changes(sediment_consumer_group_offset[1h]) > 0)
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "Stopped group {{ $labels.group }} holds records of {{ $labels.topic }}"

      - alert: SedimentUnreadDeleted
        expr: increase(sediment_unread_deleted_records_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "retention.bytes deleted unread records of {{ $labels.topic }}"

      - alert: SedimentMirrorFailed
        expr: sediment_mirror_failed == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Mirror {{ $labels.group }} of {{ $labels.topic }} has failed"

      # A mirror that is killed cannot change its state, so this looks at its last success.
      - alert: SedimentMirrorStalled
        expr: >-
          (sediment_export_timestamp_seconds - ignoring (group, topic) group_right ()
            sediment_mirror_success_timestamp_seconds) > 300
          unless sediment_mirror_failed == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Mirror {{ $labels.group }} of {{ $labels.topic }} makes no progress"

      - alert: SedimentMirrorBehind
        expr: sediment_mirror_oldest_unsent_age_seconds > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.group }} of {{ $labels.topic }} is over 15 minutes behind"

      - alert: SedimentMirrorErrors
        expr: increase(sediment_mirror_errors_total[15m]) > 10
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.group }} of {{ $labels.topic }} has frequent errors"

      - alert: SedimentMirrorWarnings
        expr: sediment_mirror_warnings > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.group }} of {{ $labels.topic }} has warnings"

      - alert: SedimentMirrorLoss
        expr: increase(sediment_mirror_lost_records_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Mirror {{ $labels.group }} has missed records of {{ $labels.topic }}"

      - alert: SedimentMirrorDeadLetters
        expr: increase(sediment_mirror_dead_letters_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.group }} of {{ $labels.topic }} has new dead letters"

      - alert: SedimentQueueBacklog
        expr: sediment_queue_backlog > 10000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.group }} of {{ $labels.topic }} has a large backlog"

      - alert: SedimentQueueOld
        expr: sediment_queue_oldest_age_seconds > 15 * 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.group }} of {{ $labels.topic }} has an old unfinished record"

      - alert: SedimentQueueDeadLetters
        expr: sediment_queue_dead_letters > 0
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.group }} of {{ $labels.topic }} has dead letters"

      - alert: SedimentQueueExpiry
        expr: increase(sediment_queue_expired_records_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: >-
            Records of {{ $labels.topic }} have expired before queue {{ $labels.group }} finished
            them

      - alert: SedimentQueueLoss
        expr: >
          increase(sediment_queue_lost_records_total[1h]) > 0
          or increase(sediment_queue_resets_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Queue {{ $labels.group }} of {{ $labels.topic }} may have lost records"

      - alert: SedimentQueueUnreadable
        expr: sediment_queue_unreadable == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The state of queue {{ $labels.group }} of {{ $labels.topic }} cannot be read"

      # The log of the process names the work and its failure.
      - alert: SedimentRetrying
        expr: sediment_retrying == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A {{ $labels.work }} has been retrying for five minutes"

      - alert: SedimentJobFailed
        expr: sediment_job_failed == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Job {{ $labels.group }} has failed"

      # Exclude the jobs that run periodically, and delete the group of a job that you retire.
      - alert: SedimentJobNotRunning
        expr: sediment_job_running == 0 unless sediment_job_failed == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Job {{ $labels.group }} is not running"

      - alert: SedimentJobWarnings
        expr: sediment_job_warnings > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Job {{ $labels.group }} has warnings"

      # increase() alone misses what a new job counts before its first scrape.
      - alert: SedimentJobDeadLetters
        expr: >-
          increase(sediment_job_dead_letters_total[1h]) > 0
          or (sediment_job_dead_letters_total > 0
            unless last_over_time(sediment_job_dead_letters_total[1d] offset 1h))
        labels: { severity: warning }
        annotations:
          summary: "Job {{ $labels.group }} has new dead letters"

      - alert: SedimentJobFailingRows
        expr: sediment_job_failing_rows > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The views of job {{ $labels.group }} have rows that fail"

      - alert: SedimentJobLateRecords
        expr: >-
          increase(sediment_job_late_records_total[1h]) > 0
          or (sediment_job_late_records_total > 0
            unless last_over_time(sediment_job_late_records_total[1d] offset 1h))
        labels: { severity: warning }
        annotations:
          summary: "Job {{ $labels.group }} has new late records"

      - alert: SedimentTierFailed
        expr: sediment_remote_failed == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} cannot update the remote tier"

      - alert: SedimentTierCopyLag
        expr: sediment_remote_copy_lag_segments > 2
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} has a backlog of uploads"

      - alert: SedimentTierFetchErrors
        expr: increase(sediment_remote_fetch_errors_total[10m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} has failed remote reads"

      - alert: SedimentTierDeletionPending
        expr: sediment_remote_pending_deletions > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Deleted topics still have remote objects"

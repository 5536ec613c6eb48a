644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
pg_stat_activity:
  query: select state, count(*) as count, coalesce(max(extract(epoch from now() - xact_start)), 0) as max_tx_duration from pg_stat_activity where backend_type = 'client backend' and state is not null group by state
  metrics:
    - state:
        usage: LABEL
        description: state
    - count:
        usage: GAUGE
        description: count
    - max_tx_duration:
        usage: GAUGE
        description: max_tx_duration
pg_stat_archiver:
  query: select archived_count, failed_count from pg_stat_archiver
  metrics:
    - archived_count:
        usage: COUNTER
        description: archived_count
    - failed_count:
        usage: COUNTER
        description: failed_count
pg_stat_database:
  query: select datname, xact_commit, xact_rollback, blks_read, blks_hit, temp_bytes, deadlocks, conflicts, pg_database_size(datname) as size_bytes from pg_stat_database where datname like 'shanraq%'
  metrics:
    - datname:
        usage: LABEL
        description: datname
    - xact_commit:
        usage: COUNTER
        description: xact_commit
    - xact_rollback:
        usage: COUNTER
        description: xact_rollback
    - blks_read:
        usage: COUNTER
        description: blks_read
    - blks_hit:
        usage: COUNTER
        description: blks_hit
    - temp_bytes:
        usage: COUNTER
        description: temp_bytes
    - deadlocks:
        usage: COUNTER
        description: deadlocks
    - conflicts:
        usage: COUNTER
        description: conflicts
    - size_bytes:
        usage: GAUGE
        description: size_bytes
pg_replay:
  query: select coalesce(pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), 0) as waiting_bytes
  metrics:
    - waiting_bytes:
        usage: GAUGE
        description: waiting_bytes
pg_transaction_ids:
  query: select max(age(datfrozenxid)) as age from pg_database
  metrics:
    - age:
        usage: GAUGE
        description: age
pg_checkpointer:
  query: select extract(epoch from backend_start) as start_time_seconds from pg_stat_activity where backend_type = 'checkpointer'
  metrics:
    - start_time_seconds:
        usage: GAUGE
        description: start_time_seconds
patroni_process:
  query: select extract(epoch from backend_start) as start_time_seconds from pg_stat_activity where application_name = 'Patroni heartbeat'
  metrics:
    - start_time_seconds:
        usage: GAUGE
        description: start_time_seconds

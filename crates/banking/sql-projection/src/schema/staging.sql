-- Lets the projection fill a new partition before it has indexes. This has no schema version of its own: a transaction that
-- stages a partition also attaches it, so nobody else ever sees a difference.
set local role shanraq_owner;

-- Creates the partition of a time without attaching it, and returns its name. Returns null if the partition exists.
create or replace function ledger.stage_partition(at_ns bigint) returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    span_s constant bigint := (select partition_s from ledger.layout);
    first_s constant bigint := at_ns / 1000000000 / span_s * span_s;
    leaf constant text := 'transfers_' || to_char(to_timestamp(first_s) at time zone 'UTC', 'YYYYMMDD_HH24MISS');
begin
    perform pg_advisory_xact_lock(7236284021843209);
    -- The last partition has no upper bound, and is left to `ensure_partition`.
    if to_regclass('ledger.' || leaf) is not null or first_s + span_s >= 9223372036 then
        perform ledger.ensure_partition(at_ns);
        return null;
    end if;
    execute format('create table ledger.%I (like ledger.transfers including all excluding indexes, '
        'constraint time_range check (timestamp_ns >= %s and timestamp_ns < %s)) with (%s)',
        leaf, first_s * 1000000000, (first_s + span_s) * 1000000000, ledger.leaf_settings());
    execute format('grant select on ledger.%I to shanraq_projection_reader', leaf);
    execute format('grant insert on ledger.%I to shanraq_projection', leaf);
    return leaf;
end
$$;

-- Attaches a staged partition, which builds its indexes.
create or replace function ledger.attach_partition(at_ns bigint) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set maintenance_work_mem = '256MB' as $$
declare
    span_s constant bigint := (select partition_s from ledger.layout);
    first_s constant bigint := at_ns / 1000000000 / span_s * span_s;
    leaf constant text := 'transfers_' || to_char(to_timestamp(first_s) at time zone 'UTC', 'YYYYMMDD_HH24MISS');
begin
    execute format('alter table ledger.transfers attach partition ledger.%I for values from (%s) to (%s)',
        leaf, first_s * 1000000000, (first_s + span_s) * 1000000000);
    execute format('revoke insert on ledger.%I from shanraq_projection', leaf);
end
$$;

revoke all on function ledger.stage_partition, ledger.attach_partition from public;
grant execute on function ledger.stage_partition, ledger.attach_partition to shanraq_projection;

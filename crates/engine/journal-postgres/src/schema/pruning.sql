-- The optional objects for pruning. They have no schema version, which earlier releases would reject.

-- One row. The owner's bound on what a writer may prune.
create table shanraq.pruning_policy (
    only_row boolean primary key default true check (only_row),
    age_min_s bigint not null check (age_min_s > 0)
);

-- What remains of dropped partitions. The highest block is the last one of the last dropped partition.
create table shanraq.kept_blocks (
    shard integer not null,
    height bigint not null,
    chunk smallint not null,
    epoch bigint not null,
    writer uuid not null,
    bytes bytea not null,
    timestamp_ns bigint not null,
    primary key (shard, height, chunk)
);
alter table shanraq.kept_blocks alter column bytes set storage plain;
create index on shanraq.kept_blocks (shard, timestamp_ns);

-- The little-endian timestamp in the header of a block's first chunk.
create function shanraq.block_timestamp_ns(bytes bytea) returns bigint
language sql immutable set search_path = pg_catalog, pg_temp as $$
    select bit_or(get_byte(bytes, 112 + i)::bigint << (8 * i)) from generate_series(0, 7) as i
$$;

-- The oldest partition, if it may be dropped.
create function shanraq.prunable_partition(of_shard integer, age_s bigint)
returns table (first_height bigint, last_height bigint)
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_custom_plan as $$
declare
    span constant bigint := (select partition_heights from shanraq.layout);
    cutoff_ns constant numeric :=
        (select (extract(epoch from now()) - greatest(age_s, age_min_s)) * 1e9 from shanraq.pruning_policy);
begin
    if exists (select from shanraq.term_claim where shard <> of_shard) then
        raise exception 'several shards share this database and its partitions; pruning needs a database for each shard';
    end if;
    first_height := (select coalesce(max(height), 0) + 1 from shanraq.kept_blocks where shard = of_shard);
    last_height := (first_height / span + 1) * span - 1;
    if exists (select from shanraq.journal where shard = of_shard and height = last_height and chunk = 0
               and shanraq.block_timestamp_ns(bytes) < cutoff_ns)
       -- A full partition remains, and after it two blocks of one term, which prove the earlier ones final.
       and exists (select from (select epoch from shanraq.journal where shard = of_shard and chunk = 0
                                and height between last_height + span + 1 and last_height + span + 4096) as later
                   group by epoch having count(*) > 1) then
        return next;
    end if;
end
$$;

-- Drops the oldest partition, which must end with `last_hash`. It keeps the blocks at `kept_heights`, and the first and
-- the last block that each term has in it.
create function shanraq.prune_partition(of_shard integer, last_hash bytea, kept_heights bigint[]) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set plan_cache_mode = force_custom_plan
-- Appends queue behind the drop while it waits for its lock.
set lock_timeout = '100ms' as $$
declare
    span constant bigint := (select partition_heights from shanraq.layout);
    last constant bigint := (select last_height from shanraq.prunable_partition(of_shard, 0));
    leaf constant text := 'journal_' || lpad((last + 1 - span)::text, 19, '0');
    has_other_shards boolean;
begin
    if not exists (select from shanraq.journal where shard = of_shard and height = last and chunk = 0
                   and substring(bytes from 17 for 32) = last_hash) then
        raise exception 'the oldest partition is too recent, or ends with another block';
    end if;
    execute format('insert into shanraq.kept_blocks
        select *, shanraq.block_timestamp_ns(first_value(bytes) over (partition by height order by chunk))
        from shanraq.%1$I where shard = $1 and height = any ($2 || array(
            select unnest(array[min(height), max(height)]) from shanraq.%1$I where chunk = 0 group by epoch))', leaf)
        using of_shard, kept_heights;
    lock table only shanraq.journal in access exclusive mode;
    execute format('select min(shard) <> max(shard) from shanraq.%I', leaf) into has_other_shards;
    if has_other_shards then
        raise exception 'another shard has blocks in the oldest partition';
    end if;
    execute format('drop table shanraq.%I', leaf);
end
$$;

revoke all on function shanraq.block_timestamp_ns, shanraq.prunable_partition, shanraq.prune_partition from public;
grant execute on function shanraq.block_timestamp_ns, shanraq.prunable_partition, shanraq.prune_partition to shanraq_writer;
grant select on shanraq.pruning_policy, shanraq.kept_blocks to shanraq_reader;

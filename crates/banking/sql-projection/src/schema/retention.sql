-- Support for a retention window. It has no schema version of its own: until a transfer is removed, a binary that does
-- not know it works as before.
set local role shanraq_owner;

-- One row. The transfers before `before_ns` are included in `opening_balances` and may be gone.
create table ledger.retention (
    only_row boolean primary key default true check (only_row),
    before_ns bigint not null,
    transfers bigint not null
);
insert into ledger.retention (before_ns, transfers) values (0, 0);

-- The totals of each account after its last entry before `retention.before_ns`.
create table ledger.opening_balances (
    account_id uuid primary key,
    timestamp_ns bigint not null,
    debits_pending numeric(39, 0) not null,
    debits_posted numeric(39, 0) not null,
    credits_pending numeric(39, 0) not null,
    credits_posted numeric(39, 0) not null
) with (fillfactor = 70);

-- The start of the oldest partition to keep. That of the newest transfer always stays, because an imported transfer
-- may follow it with an old timestamp.
create function ledger.retention_cutoff(keep_ns bigint) returns bigint language sql stable as
$$ select least(p.timestamp_ns - keep_ns, (select coalesce(max(timestamp_ns), 0) from ledger.transfers))
       / 1000000000 / l.partition_s * l.partition_s * 1000000000
   from ledger.position p, ledger.layout l $$;

-- Carries up to `rows_max` expired transfers into the opening balances, and returns whether to go on. Drops the oldest
-- partition once all its rows were carried, unless a query is using the table.
create function ledger.prune(keep_ns bigint, rows_max bigint) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp set lock_timeout = '100ms' as $$
declare
    from_ns bigint;
    cutoff_ns bigint;
    until_ns bigint;
    carried bigint;
    oldest regclass;
begin
    select before_ns into from_ns from ledger.retention for update skip locked;
    if not found then
        return false;
    end if;
    cutoff_ns := ledger.retention_cutoff(keep_ns);
    select count(*), coalesce(max(timestamp_ns) + 1, from_ns) into carried, until_ns from (
        select timestamp_ns from ledger.transfers where timestamp_ns >= from_ns and timestamp_ns < cutoff_ns
        order by timestamp_ns limit rows_max
    ) page;
    insert into ledger.opening_balances
    select distinct on (account_id) account_id, timestamp_ns, debits_pending, debits_posted, credits_pending,
        credits_posted
    from (select * from ledger.entries where timestamp_ns >= from_ns and timestamp_ns < until_ns offset 0) page
    order by account_id, timestamp_ns desc
    on conflict (account_id) do update set timestamp_ns = excluded.timestamp_ns,
        debits_pending = excluded.debits_pending, debits_posted = excluded.debits_posted,
        credits_pending = excluded.credits_pending, credits_posted = excluded.credits_posted;
    update ledger.retention set before_ns = until_ns, transfers = transfers + carried;

    select tableoid into oldest from ledger.transfers order by timestamp_ns limit 1;
    if oldest <> (select tableoid from ledger.transfers where timestamp_ns >= until_ns order by timestamp_ns limit 1) then
        begin
            execute format('drop table %s', oldest);
            return true;
        exception when lock_not_available then
            -- The caller pauses, so that new queries do not keep queueing behind this lock.
            return false;
        end;
    end if;
    return carried > 0;
end
$$;

create or replace function ledger.reset() returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
    leaf regclass;
begin
    update ledger.position set height = 0, hash = decode(repeat('00', 32), 'hex'), timestamp_ns = 0, transfers = 0,
        accounts = 0, projected_at = now();
    update ledger.retention set before_ns = 0, transfers = 0;
    truncate ledger.ledgers, ledger.accounts, ledger.open_pendings;
    for leaf in select inhrelid::regclass from pg_inherits where inhparent = 'ledger.transfers'::regclass loop
        execute format('drop table %s', leaf);
    end loop;
    truncate ledger.opening_balances;
end
$$;

-- Fails for a time whose transfers may be gone, because an empty result would read as a balance of zero.
create function ledger.require_retained(moment timestamptz) returns boolean
language plpgsql stable parallel safe as $$
declare
    first_ns constant bigint := (select before_ns from ledger.retention);
begin
    if first_ns > 0 and ledger.ns(moment) < first_ns then
        raise exception 'the tables keep only the transfers after %; use the API for earlier ones', ledger.at(first_ns)
            using errcode = 'invalid_parameter_value';
    end if;
    return true;
end
$$;

create or replace function ledger.balance_at(of_account uuid, moment timestamptz)
returns table (timestamp_ns bigint, debits_pending numeric, debits_posted numeric, credits_pending numeric,
    credits_posted numeric)
language sql stable parallel safe as
$$ select last.* from (
       (select t.timestamp_ns, t.debit_debits_pending, t.debit_debits_posted, t.debit_credits_pending,
            t.debit_credits_posted
        from ledger.transfers t where t.debit_account_id = of_account and t.timestamp_ns <= ledger.ns(moment)
        order by t.timestamp_ns desc limit 1)
       union all
       (select t.timestamp_ns, t.credit_debits_pending, t.credit_debits_posted, t.credit_credits_pending,
            t.credit_credits_posted
        from ledger.transfers t where t.credit_account_id = of_account and t.timestamp_ns <= ledger.ns(moment)
        order by t.timestamp_ns desc limit 1)
       union all
       (select o.timestamp_ns, o.debits_pending, o.debits_posted, o.credits_pending, o.credits_posted
        from ledger.opening_balances o where o.account_id = of_account)
   ) last where ledger.require_retained(moment) order by 1 desc limit 1 $$;

-- The check is in the offset, so that it also runs when no partition covers the period.
create or replace function ledger.statement(of_account uuid, from_at timestamptz, before_at timestamptz)
returns setof ledger.entries language sql stable parallel safe as
$$ select e.* from ledger.entries e where e.account_id = of_account
       and e.timestamp_ns >= ledger.ns(from_at) and e.timestamp_ns < ledger.ns(before_at)
   order by e.timestamp_ns offset case when ledger.require_retained(from_at) then 0 end $$;

revoke all on function ledger.retention_cutoff, ledger.prune, ledger.require_retained from public;
grant execute on function ledger.retention_cutoff, ledger.prune to shanraq_projection;
grant execute on function ledger.require_retained to shanraq_projection_reader;
grant select on ledger.retention, ledger.opening_balances to shanraq_projection_reader;

-- Like the retention tables, this has no schema version, because an earlier binary works with it as before.
set local role shanraq_owner;

-- The accounting date that a transfer states, or null. The day's last second in the bank's zone at that time reveals the zone's offset.
-- `bank_zone` is needed only from UTC-10 westward, and for a second that is not the end of a day. A row that an earlier release wrote has
-- the second only in its user data.
create or replace function ledger.accounting_date(t ledger.transfers, bank_zone text default 'UTC') returns date language sql stable as
$$ select case
       when (end_s + 1) % 900 <> 0 then local_time::date
       when local_time - utc_time <= interval '-9 hours' then (utc_time + interval '12:00:01')::date - 1
       else (utc_time + interval '14:00:01')::date - 1
   end
   from (select coalesce(t.accounting_day_end_s, case
            when t.user_data_64 in (18393056309344818245, 18393056309328760659) and t.flags in (0, 1) then t.user_data_32
        end) as end_s) stated,
       timezone(bank_zone, to_timestamp(end_s)) local_time, timezone('UTC', to_timestamp(end_s)) utc_time
   where end_s <> 0 $$;

revoke all on function ledger.accounting_date from public;
grant execute on function ledger.accounting_date to shanraq_projection_reader;

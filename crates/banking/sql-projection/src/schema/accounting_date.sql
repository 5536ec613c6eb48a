-- Like the retention tables, this has no schema version, because an earlier binary works with it as before.
set local role shanraq_owner;

-- The accounting date that a transfer states, or null. `user_data_32` is the day's last second in the bank's zone at that time, which
-- reveals the zone's offset. `bank_zone` is needed only from UTC-10 westward, and for a second that is not the end of a day.
create or replace function ledger.accounting_date(t ledger.transfers, bank_zone text default 'UTC') returns date language sql stable as
$$ select case
       when (t.user_data_32 + 1) % 900 <> 0 then local_time::date
       when local_time - utc_time <= interval '-9 hours' then (utc_time + interval '12:00:01')::date - 1
       else (utc_time + interval '14:00:01')::date - 1
   end
   from timezone(bank_zone, to_timestamp(t.user_data_32)) local_time, timezone('UTC', to_timestamp(t.user_data_32)) utc_time
   where t.user_data_64 in (18393056309344818245, 18393056309328760659) and t.user_data_32 <> 0 and t.flags in (0, 1) $$;

revoke all on function ledger.accounting_date from public;
grant execute on function ledger.accounting_date to shanraq_projection_reader;

-- These have no schema version, because the previous release names its columns and therefore works with them as before.
set local role shanraq_owner;

alter table ledger.transfers add column accounting_day_end_s bigint, add column closing_entry boolean;

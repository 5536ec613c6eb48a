create schema card_vault;

create table card_vault.schema_version (version integer not null);
insert into card_vault.schema_version values (1);

-- Every data key that may have encrypted a row. The key file must hold all of them.
create table card_vault.data_keys (
    id bigint primary key,
    fingerprint text not null
);

create table card_vault.cards (
    token text primary key,
    -- An HMAC of the number. Card numbers are too few for an unkeyed hash.
    lookup bytea not null unique,
    data_key bigint not null references card_vault.data_keys,
    -- The nonce, the AES-256-GCM ciphertext and the tag. The token is the associated data.
    sealed bytea not null,
    created_at timestamptz not null default now()
);

create table card_vault.api_keys (
    id text primary key,
    name text not null,
    permissions text[] not null,
    mac text not null,
    created_at timestamptz not null default now(),
    revoked_at timestamptz,
    -- The current hour of the limit on detokenization.
    window_ends_at timestamptz not null default now(),
    window_requests bigint not null default 0
);

create table card_vault.audit_log (
    id bigint generated always as identity primary key,
    at timestamptz not null default clock_timestamp(),
    action text not null,
    outcome text not null,
    api_key text,
    -- The client's IP address or, for a command, its database user.
    source text not null,
    token text,
    reason text
);
create index on card_vault.audit_log (token, id);

create function card_vault.refuse_change() returns trigger language plpgsql as $$
begin
    raise exception 'the audit log is append-only';
end $$;
create trigger append_only before update or delete or truncate on card_vault.audit_log
    for each statement execute function card_vault.refuse_change();

#!/bin/sh
# The steps of a PostgreSQL major upgrade on one host. Each function runs as root, and can be repeated.
#
# The caller sets: bin (the new version's programs), data, wal (empty without a dedicated disk), config, run, port,
# staging_port and shanraq.
# shellcheck disable=SC2154
set -eu
umask 077
cd /

staging=$data.next
state=$data.upgrade

fail() { echo "$1" >&2; exit 1; }
as_postgres() { runuser --user postgres -- "$@"; }
is_running() { as_postgres "$bin/pg_ctl" status --pgdata "$1" > /dev/null 2>&1; }
old_bin() { sed -n 's/^ *bin_dir: *//p' "$config/patroni.yml" | tr -d "\"'"; }

# Prints a sed command that replaces the paths of the old version's programs, and no other file of their directory.
use_new_programs() {
    old=$(old_bin)
    printf '%s' "s#\(^\|[ \"'=]\)${old%/}/\(psql\|pg_ctl\|pg_rewind\)\b#\1${bin%/}/\2#g"
}

# sql PORT DATABASE ARGUMENT...
sql() {
    sql_port=$1 database=$2
    shift 2
    as_postgres "$bin/psql" -XqAt --set=ON_ERROR_STOP=1 --host="$run" --port="$sql_port" --dbname="$database" "$@"
}

# Prints the major versions of the data and of the programs, the recorded phase, and the staging server's version,
# system identifier and role.
describe() {
    [ -x "$bin/postgres" ] || fail "programs.postgres_directory: $bin/postgres is missing; install that version first"
    staged="- - -"
    if [ -f "$staging/staging.ready" ]; then
        [ -f "$staging/standby.signal" ] && role=standby || role=primary
        staged="$(cat "$staging/PG_VERSION") $(cat "$staging/staging.ready") $role"
    fi
    new=$("$bin/postgres" --version | sed 's/^[^0-9]*\([0-9]*\).*/\1/')
    echo "$(cat "$data/PG_VERSION" 2> /dev/null || echo 0) $new $(cat "$state" 2> /dev/null || echo -) $staged"
}

record() {
    echo "$1" > "$state.part"
    sync "$state.part"
    mv "$state.part" "$state"
    sync "$(dirname "$state")"
}

check() {
    [ "$(stat -c %d "$data/")" = "$(stat -c %d "$(dirname "$data")")" ] && [ ! -L "$data" ] ||
        fail "$data is a mount point or a link, so it cannot be renamed; mount the volume at its parent"
    aside=$data.$(cat "$data/PG_VERSION")
    [ ! -e "$aside" ] || fail "$aside exists, but the current data would be moved there; remove it"
    is_running "$staging" || ! grep -qs ":$(printf %04X "$staging_port") 0*:0000 0A " /proc/net/tcp /proc/net/tcp6 ||
        fail "--staging-port: another process listens on port $staging_port; choose another"
    [ ! -f "$staging/staging.ready" ] || return 0
    needed=$(du -sm "$data/base" 2> /dev/null | cut -f1)
    free=$(df -m --output=avail "$data" | tail -n 1)
    [ "$free" -gt $((needed + 2048)) ] || fail "the copy needs $((needed + 2048)) MiB next to $data, but only $((free)) MiB are free"
}

discard() {
    ! is_running "$staging" || as_postgres "$bin/pg_ctl" stop --silent --mode immediate --pgdata "$staging"
    rm -rf "$staging" ${wal:+"$wal.next"} "$state"
}

# start SETTINGS. The settings stay out of postgresql.conf, which Patroni later adopts as its base.
start() {
    printf '%s\n' "$1" "data_directory = '$staging'" "hba_file = '$data/pg_hba.conf'" > "$staging/staging.conf"
    chown postgres: "$staging/staging.conf"
    if is_running "$staging"; then
        as_postgres "$bin/pg_ctl" reload --silent --pgdata "$staging"
    else
        as_postgres "$bin/pg_ctl" start --silent --timeout 600 --pgdata "$staging" --log "$staging/staging.log" \
            --options "-c config_file=$staging/staging.conf" < /dev/null > /dev/null ||
            fail "the staging server did not start: $(tail -n 4 "$staging/staging.log")"
    fi
}

create_directories() { install -d -o postgres -g postgres -m 700 "$staging" ${wal:+"$wal.next"}; }

mark_ready() {
    LC_ALL=C "$bin/pg_controldata" "$staging" | sed -n 's/^Database system identifier: *//p' > "$staging/staging.ready"
    chown postgres: "$staging/staging.ready"
}

# create_primary SETTINGS INITDB_OPTION...
create_primary() {
    settings=$1
    shift
    create_directories
    as_postgres "$bin/initdb" --pgdata "$staging" ${wal:+"--waldir=$wal.next"} "$@" > /dev/null
    start "$settings"
    as_postgres sh -c "$(sed "$(use_new_programs); s/\(-p\|--port\) $port\b/\1 $staging_port/" "$config/bootstrap.sh")" > /dev/null
    # Patroni creates these two roles only on a server that it has initialized itself.
    sql "$staging_port" postgres --command "
        create role shanraq_replication login replication;
        create role shanraq_rewind login;
        grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),
            pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) to shanraq_rewind"
    set_passwords
}

# create_standby CONNECTION_STRING SLOT
create_standby() {
    create_directories
    as_postgres "$bin/pg_basebackup" --dbname "$1" --no-password --create-slot --slot "$2" --checkpoint fast \
        --pgdata "$staging" ${wal:+"--waldir=$wal.next"}
    as_postgres touch "$staging/standby.signal"
    mark_ready
}

set_passwords() { sql "$staging_port" postgres --file "$config/passwords.sql"; }

migrate() {
    "$shanraq" node migrate --json --key-file "$config/ledger-keys" --from-password-file "$config/writer.password" \
        --to-password-file "$config/writer.password" "$@"
}

stop_staging() {
    ! is_running "$staging" || as_postgres "$bin/pg_ctl" stop --silent --mode fast --timeout 600 --pgdata "$staging"
}

# Sets the old data aside, moves the new data into its place, and points the configuration at the new programs.
swap() {
    if [ -d "$staging" ]; then
        if [ -d "$data" ]; then
            ! is_running "$data" || fail "PostgreSQL is still running in $data"
            version=$(cat "$data/PG_VERSION")
            if [ -n "$wal" ]; then
                [ -d "$wal.$version" ] || mv -T "$wal" "$wal.$version"
                ln -sfT "$wal.$version" "$data/pg_wal"
            fi
            mv -T "$data" "$data.$version"
        fi
        if [ -n "$wal" ]; then
            [ ! -d "$wal.next" ] || mv -T "$wal.next" "$wal"
            ln -sfT "$wal" "$staging/pg_wal"
        fi
        mv -T "$staging" "$data"
    fi
    rm -f "$data/staging.conf" "$data/staging.log" "$data/staging.ready"
    grep -rlF "$(old_bin)" "$config" | xargs -r sed -i "$(use_new_programs)"
    # This goes last, because it is the record of the old directory.
    sed -i "s|^\( *bin_dir: \).*|\1$bin|" "$config/patroni.yml"
    systemctl daemon-reload
    find "$config" "$(dirname "$data")" ${wal:+"$(dirname "$wal")"} -maxdepth 1 ! -type l -exec sync {} +
}

finish() { rm -f "$state"; }

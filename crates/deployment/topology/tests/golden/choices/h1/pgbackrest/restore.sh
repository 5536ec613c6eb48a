755 root
#!/bin/sh
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
# Puts this host's PostgreSQL back to a moment, such as '2026-01-31 14:03:07+00'. For user postgres, while Patroni is stopped.
# After the moment a timeline may be named: by itself it is the newest, which an earlier restore may have begun.
set -eu
/usr/bin/pgbackrest --config-path=/etc/shanraq/pgbackrest --stanza=shanraq --delta --link-all --type=time --target="$1" --target-timeline="${2:-latest}" --target-action=promote restore
# Another host's addresses may have come back with it.
server() { /usr/lib/postgresql/15/bin/pg_ctl --pgdata=/var/lib/shanraq/postgres --wait --timeout=86400 --silent --options='-c listen_addresses=' "$1"; }
server start
is_recovering() { /usr/lib/postgresql/15/bin/psql -X -A -t -h /run/shanraq -p 5432 -d postgres -c 'select pg_is_in_recovery()'; }
while [ "$(is_recovering)" = t ]; do sleep 0.2; done
# A server that did not come to that moment has ended, and its log says why.
server stop

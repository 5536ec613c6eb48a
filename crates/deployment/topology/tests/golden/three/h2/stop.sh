700 postgres
#!/bin/sh
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
data=/var/lib/shanraq/postgres
server=$(head -n 1 $data/postmaster.pid) || exit
/usr/lib/postgresql/15/bin/pg_ctl stop --silent --mode fast --wait --timeout 2 --pgdata $data || exit
# It takes a moment to end after that.
looks=0
while kill -0 "$server" 2>/dev/null && [ $looks -lt 50 ]; do
    looks=$((looks + 1))
    sleep 0.02
done

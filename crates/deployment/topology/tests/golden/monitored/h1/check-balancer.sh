755 root
#!/bin/bash
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
exec 3<>/dev/tcp/192.0.2.1/7411 || exit 1
printf 'GET /healthz HTTP/1.0\r\n\r\n' >&3
read -r -t 1 line <&3
[[ $line == *' 200 '* ]] || exit 1

# Cut off is who reaches neither most hosts of etcd nor every other balancer. A refused connection is an answer, silence is none.
export LC_ALL=C
reach() {
    said=$(timeout 0.6 bash -c "exec 3<>/dev/tcp/$1/2379" 2>&1) || [[ $said == *refused* ]]
}
etcd=1 balancers=0
while ((etcd < 2 && balancers < 1)); do
    read -r host || exit 1
    [[ ' 192.0.2.2 192.0.2.3 ' == *" $host "* ]] && ((etcd += 1))
    [[ ' 192.0.2.2 ' == *" $host "* ]] && ((balancers += 1))
done < <(for host in 192.0.2.2 192.0.2.3; do reach "$host" && echo "$host" & done; wait)
exit 0

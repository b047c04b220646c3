#!/bin/sh
# Prints what this container sees, as far as that is the same in each of Docker's.

echo "arguments: $*"
echo "process: $([ $$ = 1 ] && echo first || echo later)"
id
pwd
umask
grep -E 'CapEff|NoNewPrivs' /proc/self/status | sed 's/a80425fb/a00425fb/' # without MKNOD
env | grep -v -e '^HOSTNAME=' -e '^ANTITHESIS_' | sort

# Without a name of its own, a container gets a random one.
env | grep -qx "HOSTNAME=$(hostname)" && [ "$(hostname)" = "$(cat /etc/hostname)" ] && echo "one host name"
[ "$HAS_HOST_NAME" ] && hostname && hostname -f
stat -c '%n was changed at %Y' /bin
hostname -i | grep -qv '^127' && echo "an address of its own"

for path in $PATHS; do
    stat -c '%n %u:%g %a %F' "$path"
    [ -f "$path" ] && cat "$path"
    [ -d "$path" ] && { touch "$path/new" 2>/dev/null && echo writable || echo "not writable"; }
done

# Docker knows only the names of containers that run, and this one starts last.
addresses() { nslookup -type=a "$1" 2>/dev/null | grep -c '^Address: '; }
until [ "$(addresses last)" = 1 ]; do sleep 0.2; done

for name in $NAMES; do
    echo "$name has $(addresses "$name") addresses"
done
grep -v '^#' /etc/resolv.conf | grep nameserver
grep extra /etc/hosts

echo "end of the report"
exec sleep 1000

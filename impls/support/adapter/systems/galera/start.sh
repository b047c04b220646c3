# Starts a node of Galera. At the first start, n1 founds the cluster, and the others wait for it.
number=$1 data=$2 founder=$3
options=(--defaults-file="$PWD/my.cnf" --wsrep-on=ON)

if [ -e "$data/grastate.dat" ]; then
    # As galera_recovery does: after a crash, only InnoDB knows how far the node has come.
    position=$(mariadbd "${options[@]}" --wsrep-recover 2>&1 | sed -n 's/.*Recovered position: *//p')
    options+=(${position:+"--wsrep-start-position=$position"})
elif [ "$number" = 1 ]; then
    options+=(--wsrep-new-cluster)
else
    until (exec 3<>"/dev/tcp/$founder/3306") 2>/dev/null; do
        sleep 0.1
    done
fi
exec mariadbd "${options[@]}"

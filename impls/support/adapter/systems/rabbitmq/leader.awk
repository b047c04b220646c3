# Succeeds if the log of a node says that it leads a quorum queue. Asking rabbitmqctl would take a second.
BEGIN { FS = "'" }

/Starting RabbitMQ/ { split("", is_leader) }

# queue 'quorum-1' in vhost '/': candidate -> leader in term: 2
/queue '.* -> [a-z_]+ in term/ { is_leader[$2] = /-> leader in term/ }

END {
    for (queue in is_leader) {
        if (is_leader[queue]) exit 0
    }
    exit 1
}

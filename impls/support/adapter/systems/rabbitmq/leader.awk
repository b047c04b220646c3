# Succeeds if the log of a node says that it leads a queue. Asking rabbitmqctl would take a second.
BEGIN { FS = "'" }

/Starting RabbitMQ/ { split("", is_leader) }

# queue 'quorum-1' in vhost '/': candidate -> leader in term: 2
/queue '.* -> [a-z_]+ in term/ { is_leader[$2] = /-> leader in term/ }

# Mirrored queue 'classic-1' in vhost '/': Adding mirror on node rabbit@n3: <13049.708.0>
# A leader adds the mirrors on other nodes, and a node that returns adds its own.
/Mirrored queue .* Adding mirror on node/ { is_leader[$2] = !index($0, node ":") && !index($0, node "':") }
/Mirrored queue .* Promoting / { is_leader[$2] = 1 }

END {
    for (queue in is_leader) {
        if (is_leader[queue]) exit 0
    }
    exit 1
}

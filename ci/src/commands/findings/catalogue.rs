//! The published findings about third-party systems that `tribunal findings` reproduces. Each is a
//! run that must be invalid. One or more *controls* follow it: similar runs that must be valid,
//! which show that the violation comes from the system and not from the harness.

use tribunal_terminal::exit::Conclusion;

/// A finding or a control.
pub struct Finding {
    pub name: &'static str,
    /// The flags of `run`, beginning with the system.
    pub run: &'static str,
    pub expected: Conclusion,
    /// The publication, and the behaviour that it describes.
    pub source: &'static str,
}

const SENTINEL: &str = "aphyr.com/posts/283-jepsen-redis: replication is asynchronous, so writes that an isolated \
                        leader acknowledged are lost when another node takes over";
const ETCD: &str = "etcd.io/docs/v3.4/learning/api_guarantees and jepsen.io/analyses/etcd-3.4.3: serializable reads \
                    come from a single node and may be stale; linearizable reads never are";
const POSTGRES: &str = "jepsen.io/analyses/postgresql-12.3 and postgresql.org/docs/11/transaction-iso.html: read \
                        committed transactions see changes that others commit in the meantime; repeatable read \
                        transactions see one snapshot, which allows write skew; serializable transactions behave \
                        as if one ran after the other";

const LOCKS: &str = "redis.io/docs/latest/develop/clients/patterns/distributed-locks: a lock is lost if its leader fails \
                     before a replica knows of it";

const ZOOKEEPER: &str = "zookeeper.apache.org/doc/current/zookeeperInternals.html, \"Consistency Guarantees\": each \
                         node answers reads from its own copy, so they may be stale unless `sync` comes first";

const NATS: &str = "jepsen.io/analyses/nats-2.12.1: JetStream acknowledges a message at once, but syncs only every two \
                    minutes, so a power failure of all nodes loses it";

const MARIADB: &str = "jepsen.io/analyses/mysql-8.0.34: repeatable read loses updates, also in MariaDB, which has since \
                       added innodb_snapshot_isolation";

const GALERA: &str = "jepsen.io/analyses/mariadb-galera-cluster-12.1.2: a transaction can miss what another one has \
                      committed at another node, even without faults";

const RABBITMQ: &str = "aphyr.com/posts/315-jepsen-rabbitmq: mirrored queues lose confirmed messages when a partition \
                        heals; quorum queues have replaced them";

const MONGODB: &str = "aphyr.com/posts/284-jepsen-mongodb: writes that a majority has not confirmed are rolled back \
                       when their primary is cut off";

const PATRONI: &str = "patroni.readthedocs.io/en/latest/replication_modes.html: in asynchronous mode, a failover loses \
                       committed transactions that the standby lacks; in synchronous mode, only a standby that has \
                       all acknowledged ones is promoted";

pub const FINDINGS: [Finding; 25] = [
    Finding {
        name: "redis-sentinel-loses-writes",
        run: "redis --time 20s --pressure 0s --faults partition --shapes isolate-leader --cuts hold --fault-interval 10s --fault-lasts 6s",
        expected: Conclusion::Invalid,
        source: SENTINEL,
    },
    Finding {
        name: "redis-sentinel-undisturbed",
        run: "redis --time 10s --pressure 0s --faults none",
        expected: Conclusion::Valid,
        source: SENTINEL,
    },
    Finding {
        name: "redis-locks-are-held-twice",
        run: "redis --workload lock --time 20s --faults partition --shapes isolate-leader --cuts hold --fault-interval 10s --fault-lasts 6s",
        expected: Conclusion::Invalid,
        source: LOCKS,
    },
    Finding {
        name: "etcd-locks-are-not",
        run: "etcd --workload lock --time 20s --faults partition --fault-interval 4s",
        expected: Conclusion::Valid,
        source: LOCKS,
    },
    Finding {
        name: "etcd-serializable-reads-are-stale",
        run: "etcd-serializable --time 20s --pressure 0s --faults partition --fault-interval 4s",
        expected: Conclusion::Invalid,
        source: ETCD,
    },
    Finding {
        name: "etcd-linearizable-reads-are-not",
        run: "etcd --time 20s --pressure 0s --faults partition --fault-interval 4s",
        expected: Conclusion::Valid,
        source: ETCD,
    },
    Finding {
        name: "postgres-read-committed-sees-two-moments",
        run: "postgres-read-committed --level snapshot-isolation --time 5s --faults none --concurrency 10",
        expected: Conclusion::Invalid,
        source: POSTGRES,
    },
    Finding {
        name: "postgres-read-committed-is-as-promised",
        run: "postgres-read-committed --time 5s --faults none --concurrency 10",
        expected: Conclusion::Valid,
        source: POSTGRES,
    },
    Finding {
        name: "postgres-repeatable-read-allows-write-skew",
        run: "postgres-repeatable-read --level serializable --workload write-skew --time 5s --faults none --concurrency 10",
        expected: Conclusion::Invalid,
        source: POSTGRES,
    },
    Finding {
        name: "postgres-repeatable-read-is-a-snapshot",
        run: "postgres-repeatable-read --workload write-skew --time 5s --faults none --concurrency 10",
        expected: Conclusion::Valid,
        source: POSTGRES,
    },
    Finding {
        name: "postgres-serializable-has-no-write-skew",
        run: "postgres --workload write-skew --time 5s --faults none --concurrency 10",
        expected: Conclusion::Valid,
        source: POSTGRES,
    },
    Finding {
        name: "zookeeper-local-reads-are-stale",
        run: "zookeeper --set reads=local --time 60s --stop-on-invalid --faults delay --strength delay:20ms --fault-interval 2s --fault-lasts 1s --concurrency 12 --sizes small",
        expected: Conclusion::Invalid,
        source: ZOOKEEPER,
    },
    Finding {
        name: "zookeeper-reads-after-sync-are-not",
        run: "zookeeper --set reads=after-sync --time 4s --faults none --concurrency 12",
        expected: Conclusion::Valid,
        source: ZOOKEEPER,
    },
    Finding {
        name: "nats-loses-messages-with-the-power",
        run: "nats --time 20s --faults power-loss --targets all --sizes small",
        expected: Conclusion::Invalid,
        source: NATS,
    },
    Finding {
        name: "nats-keeps-messages-without-faults",
        run: "nats --time 20s --faults none --sizes small",
        expected: Conclusion::Valid,
        source: NATS,
    },
    Finding {
        name: "mariadb-repeatable-read-loses-updates",
        run: "mariadb --set snapshot-isolation=OFF --workload rw-register --time 5s --faults none --concurrency 10",
        expected: Conclusion::Invalid,
        source: MARIADB,
    },
    Finding {
        name: "mariadb-snapshot-isolation-does-not",
        run: "mariadb --workload rw-register --time 5s --faults none --concurrency 10",
        expected: Conclusion::Valid,
        source: MARIADB,
    },
    Finding {
        name: "galera-reads-are-stale",
        run: "galera --level strong-snapshot-isolation --time 20s --faults none",
        expected: Conclusion::Invalid,
        source: GALERA,
    },
    Finding {
        name: "galera-reads-that-wait-are-not",
        run: "galera --set sync-wait=1 --level strong-snapshot-isolation --time 20s --faults none",
        expected: Conclusion::Valid,
        source: GALERA,
    },
    Finding {
        name: "rabbitmq-mirrored-queues-lose-messages",
        run: "rabbitmq --set queues=classic --time 60s --faults partition --shapes isolate-one --cuts reset --fault-interval 30s --fault-lasts 15s",
        expected: Conclusion::Invalid,
        source: RABBITMQ,
    },
    Finding {
        name: "rabbitmq-quorum-queues-do-not",
        run: "rabbitmq --time 60s --faults partition --shapes isolate-one --cuts reset --fault-interval 30s --fault-lasts 15s",
        expected: Conclusion::Valid,
        source: RABBITMQ,
    },
    Finding {
        name: "mongodb-weak-writes-are-rolled-back",
        run: "mongodb --set write-concern=1 --time 20s --faults partition --shapes isolate-leader --fault-interval 10s --fault-lasts 6s",
        expected: Conclusion::Invalid,
        source: MONGODB,
    },
    Finding {
        name: "mongodb-majority-writes-are-not",
        run: "mongodb --time 20s --faults partition --shapes isolate-leader --fault-interval 10s --fault-lasts 6s",
        expected: Conclusion::Valid,
        source: MONGODB,
    },
    Finding {
        name: "patroni-asynchronous-failover-loses-writes",
        run: "patroni --set synchronous-mode=false --nodes etcd=1 --time 14s --pressure 0s --faults partition --targets pg.leader --fault-interval 12s --fault-lasts 11s --sizes small --maintenance=false",
        expected: Conclusion::Invalid,
        source: PATRONI,
    },
    Finding {
        name: "patroni-synchronous-failover-does-not",
        run: "patroni --nodes etcd=1 --time 14s --pressure 0s --faults partition --targets pg.leader --fault-interval 12s --fault-lasts 11s --sizes small --maintenance=false",
        expected: Conclusion::Valid,
        source: PATRONI,
    },
];

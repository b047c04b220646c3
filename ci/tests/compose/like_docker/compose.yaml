x-base: &base
  image: ${IMAGE}
  entrypoint: /report.sh
  volumes: [&report "./report.sh:/report.sh:ro"]

x-built: &built
  build: { context: image, network: none, args: { BASE: "${IMAGE}" } }
  image: ${IMAGE}-built
  volumes: [*report]

services:
  plain:
    <<: *base
    command: one "two words" $$HOME
    environment: { PRICE: 5$$, EMPTY: "", NAMES: plain last nobody replicas PLAIN }

  named-user:
    <<: *base
    user: db
    working_dir: /not/yet/there
    hostname: own-name
    domainname: example.test
    environment: { HAS_HOST_NAME: "yes" }

  numbers:
    <<: *base
    user: "1234:99"
    extra_hosts: ["extra:10.1.2.3"]

  groups:
    <<: *base
    user: "70"
    group_add: ["5", root]

  from-image:
    <<: *built
    environment: { REPLACED: file, PATHS: /kept /kept/file }

  own-entry:
    image: ${IMAGE}-built
    pull_policy: never
    entrypoint: [/report.sh, own]
    volumes: [*report, "named:/kept", "empty:/empty"]
    environment: { PATHS: /kept /kept/file /empty }

  drops-root:
    <<: *base
    entrypoint: [sh, -c, "chown db /data && chmod 700 /data && exec su db -c 'exec /report.sh'"]
    volumes: [*report, /data]
    environment: { PATHS: /data }

  with-init:
    <<: *base
    init: true
    cap_drop: [ALL]
    cap_add: [NET_ADMIN]

  mounts:
    <<: *base
    read_only: true
    tmpfs: ["/memory:mode=710"]
    volumes: [*report, "./bound:/bound:ro"]
    secrets: [password]
    environment: { PATHS: /memory /tmp }
    entrypoint: [sh, -c, "cat /run/secrets/password /bound/file; touch /bound/new 2>/dev/null || exec /report.sh"]

  front:
    <<: *base
    networks: { default: { aliases: [door] } }
    environment: { NAMES: back cellar door fixed-name }

  back:
    <<: *base
    networks: { behind: { aliases: [cellar] } }
    environment: { NAMES: front door cellar replicas }

  replicas:
    <<: *base
    deploy: { replicas: 2 }
    networks: [default, behind]
    links: ["plain:linked"]
    environment: { NAMES: "front cellar linked replicas ${IMAGE}-replicas-2 back.${IMAGE}_behind" }

  last:
    <<: *base
    networks: [default, behind]
    depends_on: [plain, front, back, replicas]

networks:
  default: { internal: true }
  behind: { internal: true }

volumes:
  named:
  empty:

secrets:
  password: { file: secret.txt }

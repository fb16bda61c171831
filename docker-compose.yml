# Three nodes. Start it with scripts/compose-up, which builds the image, makes the certificates and forms the cluster.
# Valid for docker-compose 1.29 and for docker compose 2.
#
# From this machine: any Redis client on ports 6379 to 6381, Redis Cluster clients on 7379 to 7381 (`redis-cli -c -p 7379`).
# From containers in the same network: node1:6379, and for Redis Cluster clients node1:7379.
version: "3.7"

x-node: &node
  image: eraft:local
  restart: unless-stopped
  stop_grace_period: 15s
  command: ["run", "--config", "/certs/dashboard.toml"]

x-environment: &environment
  ERAFT_DATA_DIR: /data
  ERAFT_CERTS: /certs
  ERAFT_QUIC: 0.0.0.0:6379
  ERAFT_REDIS: 0.0.0.0:6379
  ERAFT_HTTP: 0.0.0.0:8080
  ERAFT_CLUSTER: 1=node1:6379,2=node2:6379,3=node3:6379
  # This machine does not know the nodes' names: its cluster clients have a port of their own, and are sent to
  # where that of each node is published.
  ERAFT_REDIS_PUBLISHED: 0.0.0.0:17379
  ERAFT_PUBLISHED: 1=127.0.0.1:7379,2=127.0.0.1:7380,3=127.0.0.1:7381
  # To a container this machine is another one, so the dashboard needs its own port.
  ERAFT_DASHBOARD: 0.0.0.0:8443
  # The ports are published on 127.0.0.1 only, and the network is Docker's own.
  ERAFT_INSECURE_PUBLIC: "true"

services:
  node1:
    <<: *node
    hostname: node1
    environment: { <<: *environment, ERAFT_NODE_ID: "1" }
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:7379:17379", "127.0.0.1:8080:8080", "127.0.0.1:8443:8443"]
    volumes: ["data1:/data", "./target/compose/certs/node-1:/certs:ro", "./target/compose/certs/admin:/admin:ro"]
  node2:
    <<: *node
    hostname: node2
    environment: { <<: *environment, ERAFT_NODE_ID: "2" }
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:7380:17379", "127.0.0.1:8081:8080", "127.0.0.1:8444:8443"]
    volumes: ["data2:/data", "./target/compose/certs/node-2:/certs:ro"]
  node3:
    <<: *node
    hostname: node3
    environment: { <<: *environment, ERAFT_NODE_ID: "3" }
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:7381:17379", "127.0.0.1:8082:8080", "127.0.0.1:8445:8443"]
    volumes: ["data3:/data", "./target/compose/certs/node-3:/certs:ro"]

volumes:
  data1: {}
  data2: {}
  data3: {}

# A three-node cluster on one machine, for evaluation:
#
#   export FERROLITE_SECRET=ferrolite-secret-$(openssl rand -hex 32)
#   docker compose -f products/packages/container/compose.yaml up --build --detach
#   docker compose -f products/packages/container/compose.yaml exec node1 ferrolite shell --servers node1:9001,node2:9001,node3:9001
#
# HTTPS clients on the host connect to 127.0.0.1, ports 9001 to 9003. dqlite clients must run in the Compose network, because the nodes
# advertise their container names.
name: ferrolite

# A node with an empty volume joins the cluster. Node 1 creates one only if all three nodes report that they have none.
x-peers: &peers "--join=node1:9001,node2:9001,node3:9001"

x-node: &node
  image: ferrolite
  restart: unless-stopped
  environment:
    FERROLITE_SECRET: &secret "${FERROLITE_SECRET:?set it to the output of ferrolite secret}"
    # For client commands in the container. It gives them all rights until there are users.
    FERROLITE_TOKEN: *secret
  # Allows time to transfer leadership and write the database files.
  stop_grace_period: 1m
  healthcheck:
    test: [CMD, ferrolite, status, --servers, "node1:9001,node2:9001,node3:9001"]
    interval: 10s
    timeout: 5s
    start_period: 30s

services:
  node1:
    <<: *node
    build:
      context: ../../..
      dockerfile: products/packages/container/Containerfile
    command: [serve, --id=1, "--address=node1:9001", "--listen=0.0.0.0:9001", --data-dir=/data, --bootstrap, *peers]
    ports: ["127.0.0.1:9001:9001"]
    volumes: ["data1:/data"]

  node2:
    <<: *node
    command: [serve, --id=2, "--address=node2:9001", "--listen=0.0.0.0:9001", --data-dir=/data, --bootstrap, *peers]
    ports: ["127.0.0.1:9002:9001"]
    volumes: ["data2:/data"]
    depends_on: [node1]

  node3:
    <<: *node
    command: [serve, --id=3, "--address=node3:9001", "--listen=0.0.0.0:9001", --data-dir=/data, --bootstrap, *peers]
    ports: ["127.0.0.1:9003:9001"]
    volumes: ["data3:/data"]
    depends_on: [node1]

volumes:
  data1:
  data2:
  data3:

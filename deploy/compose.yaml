# Three replicas of Keva on one machine. docs/containers.md says how to make image and secrets.

x-replica: &replica
  image: keva:0.5.0
  command:
    - replica
    - --dns=keva
    - --size=3
    - --secret-file=/run/secrets/secret
    - --admin-token-file=/run/secrets/admin-token
    # Below the root of the volume, so that a recovery can replace it.
    - --working-directory=/var/lib/keva/data
  networks:
    default:
      # The name that all replicas share.
      aliases: [keva]
  secrets: [secret, admin-token]
  # All keys are in memory, and their quota follows from this limit: 1 GiB holds 188 MiB.
  # Without a limit, each replica would count on all the memory of the machine.
  mem_limit: 1g
  read_only: true
  # A large revert needs temporary files.
  environment: { TMPDIR: /var/lib/keva }
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # A replica beyond --size takes up to 20 seconds to leave the cluster.
  stop_grace_period: 30s

services:
  keva-0:
    <<: *replica
    hostname: keva-0
    volumes: ["keva-0:/var/lib/keva"]
    ports: ["127.0.0.1:3801:3801"]
  keva-1:
    <<: *replica
    hostname: keva-1
    volumes: ["keva-1:/var/lib/keva"]
    ports: ["127.0.0.1:3802:3801"]
  keva-2:
    <<: *replica
    hostname: keva-2
    volumes: ["keva-2:/var/lib/keva"]
    ports: ["127.0.0.1:3803:3801"]

# Replicas use the addresses that the network gives them. For IPv6 alone:
#
# networks:
#   default: { enable_ipv6: true, enable_ipv4: false }

volumes:
  keva-0:
  keva-1:
  keva-2:

secrets:
  secret:
    file: secrets/secret
  admin-token:
    file: secrets/admin-token

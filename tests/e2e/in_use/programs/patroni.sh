#!/bin/bash
# PostgreSQL under Patroni with its default times, and a client that writes if it is the primary.
home=/var/lib/patroni bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)

configure() {
  install -d -o postgres $home
  cat > $home/patroni.yml << END
scope: shop
name: $INSTANCE
etcd3:
  hosts: ${ENDPOINTS//https:\/\//}
  protocol: https
  cacert: $PWD/ca.pem
  username: $(cat user)
  password: $(cat password)
restapi: { listen: "$INSTANCE:8008", connect_address: "$INSTANCE:8008" }
watchdog: { mode: "off" }
bootstrap: { dcs: { ttl: 30, loop_wait: 10, retry_timeout: 10 }, initdb: [no-sync] }
postgresql:
  listen: $INSTANCE:5432
  connect_address: $INSTANCE:5432
  data_dir: $home/data
  bin_dir: $bin
  use_pg_rewind: true
  remove_data_directory_on_rewind_failure: true
  pg_hba: [local all all trust, host all all all trust, host replication all all trust]
  parameters: { unix_socket_directories: "", shared_buffers: 16MB, dynamic_shared_memory_type: sysv }
  basebackup: [checkpoint: fast]
  authentication: { superuser: { username: postgres }, replication: { username: copy, password: copy } }
END
}

serve() {
  configure
  # The manual asks for a Patroni without pyOpenSSL, which other programs may have installed.
  echo 'raise ImportError' > $home/OpenSSL.py
  export HOME=$home PYTHONPATH=$home
  exec setpriv --reuid postgres --regid postgres --clear-groups patroni $home/patroni.yml
}

# Patroni reads the file in its next round.
reload() {
  configure
  curl -sS --fail -X POST "http://$INSTANCE:8008/reload" && sleep 12
}

query() {
  while sleep 1; do
    "$bin/psql" -h "$INSTANCE" -U postgres -qAt 2> /dev/null << END
select 'ok sql' where not pg_is_in_recovery();
select 'ok sql' from pg_stat_wal_receiver where status = 'streaming';
select 'ok lead' where not pg_is_in_recovery() and txid_current() > 0;
END
  done
}

"$1"

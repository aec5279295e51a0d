#!/bin/bash
# One node of a control plane: the controller manager uses the API server beside it, as with kubeadm.

api() {
  # As with kubeadm, the first node starts alone. An API server exits a minute after its start if
  # another one creates the first service just while it checks the services' addresses.
  until [ "$INSTANCE" = app1 ] || [ -e initialized ]; do sleep 1; done
  echo secret,admin,admin,system:masters > /run/tokens.csv
  exec kube-apiserver --etcd-servers "$ENDPOINTS" --etcd-cafile ca.pem \
    --etcd-certfile client.pem --etcd-keyfile client.pem \
    --advertise-address "$(hostname -i)" --service-cluster-ip-range 10.96.0.0/24 \
    --tls-cert-file api.pem --tls-private-key-file api.key --token-auth-file /run/tokens.csv \
    --service-account-issuer https://localhost --service-account-key-file api.pem \
    --service-account-signing-key-file api.key
}

manager() {
  cat > /run/kubeconfig << END
clusters: [{ name: c, cluster: { server: "https://localhost:6443", certificate-authority: $PWD/api.pem } }]
users: [{ name: u, user: { token: secret } }]
contexts: [{ name: c, context: { cluster: c, user: u } }]
current-context: c
END
  until curl -sf -o /dev/null --cacert api.pem --oauth2-bearer secret https://localhost:6443/readyz; do
    sleep 1
  done
  touch initialized
  exec kube-controller-manager --kubeconfig /run/kubeconfig --secure-port 0 \
    --service-account-private-key-file api.key
}

"$1"

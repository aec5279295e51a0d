/** What tests need to build programs with Debian's copy of etcd's Go client. */

import { need, program, succeeds } from "../../support/needs.ts";

const GOPATH = "/usr/share/gocode";

export const GO = [
  program("go (Debian: golang-go)", "go", "version"),
  need(
    "etcd's Go client (Debian: golang-etcd-server-dev)",
    () => succeeds("test", "-d", `${GOPATH}/src/go.etcd.io/etcd/clientv3`),
  ),
];

export const GO_ENV = { GOPATH, GO111MODULE: "off", CGO_ENABLED: "0" };

apiVersion: v2
name: keva
description: A replicated key-value store that also speaks the API of etcd
type: application
version: 0.5.0
appVersion: 0.5.0

/** The user of a secure cluster of etcd, which listens on loopback only. */
export const USER = { name: "bench", password: "bench" } as const;

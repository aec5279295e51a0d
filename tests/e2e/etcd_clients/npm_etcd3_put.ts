/** Puts one key with npm's etcd3 on the nodes whose addresses are the arguments, and prints the error. */

import process from "node:process";
import { Etcd3 } from "etcd3";

const client = new Etcd3({ hosts: process.argv.slice(2) });
const outcome = await client.put("a").value("1").then(() => "ok", String);
process.stdout.write(outcome, () => process.exit(0));

/**
 * Three machines that use host names. On each one its own name is 127.0.1.1, as on Debian and Ubuntu.
 * The names have underscores, as with Docker Compose.
 */

import assert from "node:assert/strict";
import { testWith } from "../support/needs.ts";
import { BINARY } from "./support/cluster.ts";
import { HOSTS } from "./support/hosts.ts";
import { RunningProcess } from "./support/process.ts";

/** Its mounts and network namespaces disappear with its process. */
const MACHINES = `
set -e
mount -t tmpfs tmpfs /run # where "ip netns" keeps its names
ip link set lo up
ip link add lan type bridge
ip addr add 10.77.0.254/24 dev lan
ip link set lan up
hosts() { # of machine $1
  echo 127.0.0.1 localhost
  for one in 1 2 3; do
    if [ $one = $1 ]; then echo 127.0.1.1 keva_$one; else echo 10.77.0.$one keva_$one; fi
  done
}
echo 'insecure = true' > keva.toml
for i in 1 2 3; do
  printf '[[node]]\\nidentity = "n%s"\\naddress = "keva_%s"\\n' $i $i >> keva.toml
  printf 'keva_port = 3811\\nuser_port = 3801\\n' >> keva.toml
done
for i in 1 2 3; do
  ip netns add m$i
  ip link add port$i type veth peer name eth0 netns m$i
  ip link set port$i master lan up
  ip -n m$i addr add 10.77.0.$i/24 dev eth0
  ip -n m$i link set eth0 up
  ip -n m$i link set lo up
  hosts $i > hosts$i
  ip netns exec m$i sh -c "mount --bind hosts$i /etc/hosts && exec '$KEVA' serve -i n$i -w n$i" &
done
hosts 0 > hosts
mount --bind hosts /etc/hosts
until "$KEVA" put greeting hello --endpoints keva_1:3801; do sleep 0.2; done
until value=$("$KEVA" get greeting --endpoints keva_2:3801); do sleep 0.2; done
echo "read: $value"
until "$KEVA" status --endpoints keva_3:3801 | grep "^All 3 nodes are up"; do sleep 0.2; done
echo finished
`;

testWith("a cluster starts although each machine resolves its own name to a loopback address", [
  ...HOSTS,
], async () => {
  const cwd = await Deno.makeTempDir({ prefix: "keva-e2e-" });
  const isolated = ["--net", "--mount", "--pid", "--fork", "--kill-child"];
  const machines = new RunningProcess("unshare", {
    args: [...isolated, "sh", "-c", MACHINES],
    cwd,
    env: { KEVA: BINARY },
  });
  try {
    await machines.line(/^finished$/, { timeoutMs: 300_000 });
    assert.match(machines.text, /^read: hello$/m);
    for (const i of [1, 2, 3]) {
      const warning = `WARN  keva_${i} is 127.0.1.1 on this machine, where other nodes cannot`;
      assert.ok(machines.text.includes(warning), machines.text);
    }
  } finally {
    await machines.kill();
    await Deno.remove(cwd, { recursive: true });
  }
});

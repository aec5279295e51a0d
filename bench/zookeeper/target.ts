/** Three nodes of ZooKeeper. `bench/README.md` says what they guarantee with these settings. */

import { freePorts } from "../../tests/support/ports.ts";
import { output } from "../../tests/e2e/support/process.ts";
import { ROOT } from "../../tools/paths.ts";
import { findOrFetch, printedVersion } from "../debian.ts";
import { connectTo } from "../load/connection.ts";
import { NAMES, type RowsOnly, RowsOnlyTarget } from "../rows_only.ts";
import type { Command, TargetKind } from "../target.ts";

/**
 * What a server without TLS and the admin server loads, by package. zookeeper.jar is the last one,
 * because its manifest adds installed libraries, which may have other versions.
 */
const JARS = {
  "libdropwizard-metrics-java": ["metrics-core"],
  "libslf4j-java": ["slf4j-api", "slf4j-simple"],
  "libsnappy-java": ["snappy-java"],
  "libzookeeper-java": ["zookeeper-jute", "zookeeper"],
};

const JAVA_FLAGS = [
  "-Djava.net.preferIPv4Stack=true",
  "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
  // A killed JVM would leave this file in the system's temporary directory.
  "-XX:-UsePerfData",
];

/** Rejects with the reason if ZooKeeper can neither be found nor downloaded. */
export async function zookeeperKind(): Promise<TargetKind> {
  try {
    await output("java", { args: ["-version"] });
  } catch {
    throw new Error("zookeeper needs java in the PATH: apt-get install default-jre-headless");
  }
  const { path, version } = await findOrFetch({
    installed: "/usr/share/java",
    packages: Object.keys(JARS),
    directory: `${ROOT}/dist/zookeeper`,
    packaged: "/usr/share/java",
    versionOf: (jars) => printedVersion(java(jars, "version.VersionInfoMain"), /version ([\d.]+)/),
  });
  return {
    name: "zookeeper",
    version,
    make: (directory) => new RowsOnlyTarget(zookeeper(path), directory),
  };
}

/** Not through zkServer.sh, which would open a port for JMX. */
function java(jars: string, mainClass: string): Command {
  const classPath = Object.values(JARS).flat().map((name) => `${jars}/${name}.jar`).join(":");
  return ["java", ...JAVA_FLAGS, "-cp", classPath, `org.apache.zookeeper.${mainClass}`];
}

function zookeeper(jars: string): RowsOnly {
  const peerPorts = freePorts(3 * NAMES.length);
  const ports = peerPorts.splice(0, NAMES.length);
  return {
    name: "zookeeper",
    generator: new URL("./load.ts", import.meta.url).href,
    ports,
    prepare(number, directory) {
      const settings = [
        `dataDir=${directory}`,
        "forceSync=yes",
        "admin.enableServer=false",
        "clientPortAddress=127.0.0.1",
        `clientPort=${ports[number]}`,
        ...NAMES.map((_, i) =>
          `server.${i + 1}=127.0.0.1:${peerPorts[2 * i]}:${peerPorts[2 * i + 1]}`
        ),
        // As in zoo_sample.cfg.
        "tickTime=2000",
        "initLimit=10",
        "syncLimit=5",
      ];
      Deno.writeTextFileSync(`${directory}/myid`, `${number + 1}\n`);
      Deno.writeTextFileSync(`${directory}/zoo.cfg`, settings.join("\n"));
      return [...java(jars, "server.quorum.QuorumPeerMain"), `${directory}/zoo.cfg`];
    },
    isReady: async (port) => await roleAt(port) !== undefined,
    leader: async () => NAMES[(await Promise.all(ports.map(roleAt))).indexOf("leader")],
  };
}

/** Undefined while the node serves no requests. */
async function roleAt(port: number): Promise<string | undefined> {
  using tcp = await connectTo(port);
  await tcp.write(new TextEncoder().encode("srvr"));
  return /^Mode: (\w+)$/m.exec(await new Response(tcp.readable).text())?.[1];
}

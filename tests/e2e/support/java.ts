/** Builds and runs the program that uses Debian's copy of gRPC for Java. */

import { ROOT } from "../../../tools/paths.ts";
import { need, program, succeeds } from "../../support/needs.ts";
import { printed } from "./process.ts";

const JARS = [
  ...["api", "context", "core", "netty", "stub"].map((part) => `grpc-${part}`),
  ...["buffer", "codec", "codec-http", "codec-http2", "codec-socks", "common", "handler"]
    .concat("handler-proxy", "resolver", "transport", "transport-native-unix-common")
    .map((part) => `netty-${part}`),
  ...["guava", "jctools-core", "perfmark-api", "protobuf"],
].map((name) => `/usr/share/java/${name}.jar`);
const CLASS_PATH = ["-cp", [".", ...JARS].join(":")];
/** Short runs on few processors do not gain from the optimising compiler. */
const QUICK_START = "-XX:TieredStopAtLevel=1";

export const JAVAC = program("javac (Debian: default-jdk-headless)", "javac", "-version");
export const GRPC_JAVA = [
  JAVAC,
  need(
    "gRPC for Java (Debian: libgrpc-java, libnetty-java, libperfmark-java, libprotobuf-java)",
    () => succeeds("ls", ...JARS),
  ),
];

/** The arguments of `java`, in a folder with the program and the file `token`. */
export const GRPC_CLIENT_ARGS = [QUICK_START, "-XX:+UseSerialGC", ...CLASS_PATH, "GrpcClient"];

export async function buildGrpcClient(folder: string): Promise<void> {
  const source = `${ROOT}/tests/e2e/in_use/programs/GrpcClient.java`;
  await printed("javac", { args: [`-J${QUICK_START}`, ...CLASS_PATH, "-d", folder, source] });
}

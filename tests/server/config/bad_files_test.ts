/** Invalid configurations and their exact error messages. */

import assert from "node:assert/strict";
import { loadConfig, problemText } from "../../../src/server/config/mod.ts";
import { fc } from "../../support/property.ts";

function problems(text: string, env: Record<string, string> = {}, set: string[] = []): string[] {
  const loaded = loadConfig({ file: { path: "keva.toml", text }, env, set });
  return loaded.ok ? [] : loaded.error.map(problemText);
}

function node(lines: Record<string, string> = {}): string {
  const all = {
    identity: '"a"',
    address: '"127.0.0.1"',
    keva_port: '"3811"',
    user_port: '"3801"',
    ...lines,
  };
  return "[[node]]\n" +
    Object.entries(all).filter(([, value]) => value !== "").map((pair) => pair.join(" = ") + "\n")
      .join("");
}

const PORT = "a port number from 1 to 65535";
const NAME = "1 to 64 visible ASCII characters without spaces";
const HOST = "a host name or an IP address without a port";

const BAD_FILES: Record<string, [file: string, ...problems: string[]]> = {
  "no TOML": ["a =\n", "keva.toml:1:4: not valid TOML: invalid value"],
  "an open string": [
    '[[node]]\nidentity = "a\n',
    "keva.toml:2:14: not valid TOML: a string is not closed on this line",
  ],
  "a key twice": [
    "insecure = true\ninsecure = true\n",
    "keva.toml:2:1: not valid TOML: insecure is already set on line 1",
  ],
  "a number that would be rounded": [
    "insecure = 9007199254740993",
    "keva.toml:1:12: not valid TOML: integer value cannot be represented losslessly",
  ],
  "an empty file": ["", "keva.toml:1: node is missing; it must be one or more [[node]] tables"],
  "node is no table": [
    "node = 3",
    "keva.toml:1: node must be one or more [[node]] tables, not 3",
  ],
  "node is one table": [
    '\n[node]\nidentity = "a"',
    "keva.toml:2: node must be one or more [[node]] tables, not a table",
  ],
  "a table is no table": [`limits = 4\n${node()}`, "keva.toml:1: limits must be a table"],
  "a date in place of a table": [`log = 2024-01-01\n${node()}`, "keva.toml:1: log must be a table"],
  "a word that is in every object": [
    `insecure = "constructor"\n${node()}`,
    'keva.toml:1: insecure must be true or false, not "constructor"',
  ],
  "a certificate without its key": [
    `${node()}[tls]\ncertificate = "server.pem"\n`,
    "keva.toml:7: tls.certificate has no effect without tls.private_key, which is missing",
  ],
  "a private key without a certificate": [
    `${node()}[tls]\nprivate_key = "server.key"\n`,
    "keva.toml:7: tls.private_key has no effect without tls.certificate, which is missing",
  ],
  "authorities of clients without TLS": [
    `${node()}[tls]\nclient_ca = "ca.pem"\n`,
    "keva.toml:7: tls.client_ca has no effect without tls.certificate, which is missing",
  ],
  "certificates of clients that nobody can have": [
    `${node()}[tls]\ncertificate = "a"\nprivate_key = "b"\nclient_certificates = "required"\n`,
    "keva.toml:9: tls.client_certificates has no effect without tls.client_ca, which is missing",
  ],
  "a version of TLS without TLS": [
    `${node()}[tls]\nmin_version = "1.3"\n`,
    "keva.toml:7: tls.min_version has no effect without tls.certificate, which is missing",
  ],
  "certificates of clients neither here nor there": [
    `${node()}[tls]\nclient_certificates = "always"\n`,
    'keva.toml:7: tls.client_certificates must be one of "optional", "required", not "always"',
  ],
  "an unknown table": [
    `${node()}[storag]\nsegment_bytes = 1`,
    'keva.toml:6: unknown key storag; did you mean "storage"?',
  ],
  "an unknown key of a node": [
    node({ wait_tim: "1" }),
    'keva.toml:6: unknown key node.wait_tim; did you mean "wait_time"?',
  ],
  "an unknown key that is like no other": [
    `${node()}[log]\nxylophone = 1`,
    "keva.toml:7: unknown key log.xylophone; known here: level, format",
  ],
  "an unknown key without an end": [
    `${node()}[log]\n${"level".repeat(10_000)} = 1`,
    `keva.toml:7: unknown key log.${"level".repeat(12)}leve…; known here: level, format`,
  ],
  "a key named __proto__": [
    `__proto__ = 1\n${node()}`,
    "keva.toml:1: unknown key __proto__; known here: insecure, node, cluster, network, http, keys, tls, access, timing, " +
    "storage, backup, limits, log",
  ],
  "backups that cannot be made or kept": [
    `${node()}[backup]\nto = "gs://x"\nevery = "0h"\nkeep = "30d, 48h"\nendpoint = "store:9000"`,
    'keva.toml:7: backup.to must be a path or s3://BUCKET/PREFIX, not "gs://x"',
    'keva.toml:8: backup.every must be a time from 1m to 1y in m, h, d, w or y, not "0h"',
    'keva.toml:9: backup.keep must be 1 to 3 times, each longer than the one before, not "30d, 48h"',
    'keva.toml:10: backup.endpoint must be http:// or https:// with a host, not "store:9000"',
  ],
  "numbers as times of backups": [
    `${node()}[backup]\nevery = 60\nkeep = "48"`,
    "keva.toml:7: backup.every must be a time from 1m to 1y in m, h, d, w or y, not 60",
    'keva.toml:8: backup.keep must be 1 to 3 times, each longer than the one before, not "48"',
  ],
  "no identity": [
    node({ identity: "" }),
    `keva.toml:1: node.identity is missing; it must be ${NAME}`,
  ],
  "a space in an identity": [
    node({ identity: '"host 1"' }),
    `keva.toml:2: node.identity must be ${NAME}, not "host 1"`,
  ],
  "an escape sequence in an identity": [
    node({ identity: '"\\u001b[2J"' }),
    `keva.toml:2: node.identity must be ${NAME}, not "\\u{1b}[2J"`,
  ],
  "an identity that is a number": [
    node({ identity: "1" }),
    `keva.toml:2: node.identity must be ${NAME}, not 1`,
  ],
  "an address with a port": [
    node({ address: '"127.0.0.1:380"' }),
    `keva.toml:3: node.address must be ${HOST}, not "127.0.0.1:380"`,
  ],
  "a mistyped IP address": [
    node({ address: '"127.0.0.256"' }),
    `keva.toml:3: node.address must be ${HOST}, not "127.0.0.256"`,
  ],
  "port 0": [node({ keva_port: "0" }), `keva.toml:4: node.keva_port must be ${PORT}, not 0`],
  "port 65536": [
    node({ user_port: '"65536"' }),
    `keva.toml:5: node.user_port must be ${PORT}, not 65536`,
  ],
  "a port that is a word": [
    node({ user_port: '"http"' }),
    `keva.toml:5: node.user_port must be ${PORT}, not "http"`,
  ],
  "a port with a fraction": [
    node({ user_port: "80.5" }),
    `keva.toml:5: node.user_port must be ${PORT}, not 80.5`,
  ],
  "a port in hexadecimal text": [
    node({ user_port: '"0x50"' }),
    `keva.toml:5: node.user_port must be ${PORT}, not "0x50"`,
  ],
  "a date for a time": [
    node({ wait_time: "2024-01-01" }),
    "keva.toml:6: node.wait_time must be a number of seconds from 0.1 to 60, not a date",
  ],
  "a time with an unknown unit": [
    node({ wait_time: '"500 millis"' }),
    'keva.toml:6: node.wait_time must be a number of seconds from 0.1 to 60, not "500 millis"',
  ],
  "a time just out of bounds": [
    node({ wait_time: "0.099" }),
    "keva.toml:6: node.wait_time must be a number of seconds from 0.1 to 60, not 0.099",
  ],
  "a name with a port": [
    `${node()}[http]\nhosts = ["kv.example.com:80"]`,
    'keva.toml:7: http.hosts must be host names without ports, not "kv.example.com:80"',
  ],
  "too large a size with a unit": [
    `${node()}[limits]\nvalue_bytes_max = "1 GiB"`,
    'keva.toml:7: limits.value_bytes_max must be a size from 1 B to 8 MiB, not "1 GiB"',
  ],
  "a level that is none": [
    `${node()}[log]\nlevel = "loud"`,
    'keva.toml:7: log.level must be one of "debug", "info", "warn", "error", not "loud"',
  ],
  "an inline table": [
    `log = { format = "text", level = "loud" }\n${node()}`,
    'keva.toml:1: log.level must be one of "debug", "info", "warn", "error", not "loud"',
  ],
  "two nodes with one identity": [
    node() + node({ keva_port: "1", user_port: "2" }),
    'keva.toml:7: node.identity "a" is already used: see keva.toml:2',
  ],
  "two nodes on one port": [
    node() + node({ identity: '"b"', user_port: "2" }),
    "keva.toml:9: node.keva_port 127.0.0.1:3811 is already used: see keva_port in keva.toml:4",
  ],
  "both ports of a node the same": [
    node({ user_port: "3811" }),
    "keva.toml:5: node.user_port 127.0.0.1:3811 is already used: see keva_port in keva.toml:4",
  ],
  "heartbeats too far apart": [
    `${node({ wait_time: "0.3" })}[timing]\nheartbeat_ms = 101`,
    "keva.toml:8: timing.heartbeat_ms must be at most 100 milliseconds, a third of the shortest " +
    "wait_time, not 101",
  ],
  "curly quotes": [
    `${node()}[log]\nlevel = “info”\n`,
    'keva.toml:7:9: not valid TOML: "“" (U+201C) is not a quotation mark in TOML; write " instead',
  ],
  "a curly quote at the end only": [
    `${node()}[log]\nlevel = "info”\n`,
    'keva.toml:7:15: not valid TOML: "”" (U+201D) is not a quotation mark in TOML; write " instead',
  ],
  "a space that is none": [
    "insecure\u00a0= true\n",
    'keva.toml:1:9: not valid TOML: illegal character in key: "\u00a0" (U+00A0)',
  ],
  "text without quotes": [
    "[[node]]\nidentity = host1 # the first\n",
    'keva.toml:2:12: not valid TOML: text needs quotes, as in identity = "host1"',
  ],
  "an address without quotes": [
    "[[node]]\naddress = 10.0.0.1\n",
    'keva.toml:2:15: not valid TOML: text needs quotes, as in address = "10.0.0.1"',
  ],
  "a truth of another language": [
    "insecure = True\n",
    'keva.toml:1:12: not valid TOML: "True" is not a value in TOML; write true or false',
  ],
  "a colon for an equals sign": [
    'insecure: true\n[log]\nlevel = "info"\n',
    'keva.toml:1:9: not valid TOML: a setting is written with "=", not with ":"',
  ],
  "YAML": [
    'log:\n  level: "info"\n',
    "keva.toml: this looks like YAML, but the configuration must be TOML; see keva.toml.example",
  ],
  "a path of Windows": [
    '[keys]\nprivate_key = "C:\\keva\\node.key"\n',
    "keva.toml:2:19: not valid TOML: a backslash begins an escape sequence in double quotes; " +
    `write '…' instead of "…"`,
  ],
  "a semicolon at the end": [
    '[log]\nlevel = "info";\n',
    "keva.toml:2:15: not valid TOML: each key-value declaration must be followed by an " +
    'end-of-line: ";"',
  ],
  "a table twice": [
    `[log]\nlevel = "info"\n${node()}[log]\nformat = "text"\n`,
    "keva.toml:8:2: not valid TOML: the table [log] already exists on line 1; merge the two",
  ],
  "a node in single brackets": [
    `${node()}[node]\nidentity = "b"\n`,
    "keva.toml:6:2: not valid TOML: line 1 has [[node]], this one [node]; use the same brackets",
  ],
  "a setting twice in one of two tables": [
    `[http]\nhosts = []\n[log]\nlevel = "info"\n\nlevel = "warn"\n`,
    "keva.toml:6:1: not valid TOML: level is already set on line 4",
  ],
  "a fault behind a byte-order mark": [
    `\ufeff${node()}[log]\nlevel = "loud"`,
    'keva.toml:7: log.level must be one of "debug", "info", "warn", "error", not "loud"',
  ],
  "a fault between line ends of Windows, behind tabs": [
    `${node()}\t[log]\n\tlevel\t=\t"loud"`.replaceAll("\n", "\r\n"),
    'keva.toml:7: log.level must be one of "debug", "info", "warn", "error", not "loud"',
  ],
  "insecure below a table": [
    `${node()}[log]\ninsecure = true`,
    "keva.toml:7: unknown key log.insecure; insecure belongs above the first table of the file",
  ],
  "insecure below the last node": [
    `${node()}insecure = true`,
    "keva.toml:6: unknown key node.insecure; insecure belongs above the first table of the file",
  ],
  "a key in the table of another": [
    `${node({ client_ca: '"ca.pem"' })}[http]\nlisten = "::"\nprivate_key = "a"`,
    "keva.toml:6: unknown key node.client_ca; client_ca belongs in [tls]",
    "keva.toml:8: unknown key http.listen; listen belongs in [network]",
    "keva.toml:9: unknown key http.private_key; private_key belongs in [keys] or in [tls]",
  ],
  "a path with a line end": [
    `${node()}[tls]\nclient_ca = "ca.pem\\r"`,
    'keva.toml:7: tls.client_ca must be a path without control characters, not "ca.pem\\u{d}"',
  ],
  "numbers that systems take for another address": [
    node({ address: '"3801"' }) + node({ address: '"010.0.0.1"' }) + node({ address: '"0x7f.1"' }),
    `keva.toml:3: node.address must be ${HOST}, not "3801"`,
    `keva.toml:8: node.address must be ${HOST}, not "010.0.0.1"`,
    `keva.toml:13: node.address must be ${HOST}, not "0x7f.1"`,
  ],
  "one name in two spellings": [
    node({ address: '"Keva-1.example."' }) + node({ identity: '"b"', address: '"keva-1.example"' }),
    "keva.toml:9: node.keva_port keva-1.example:3811 is already used: see keva_port in keva.toml:4",
    "keva.toml:10: node.user_port keva-1.example:3801 is already used: see user_port in keva.toml:5",
  ],
  "more nodes than a cluster can have": [
    node().repeat(101),
    "keva.toml:1: node has more than 100 entries",
  ],
  "several things at once": [
    `${node({ keva_port: "0" })}[log]\nlevel = 3\ncolour = true`,
    `keva.toml:4: node.keva_port must be ${PORT}, not 0`,
    'keva.toml:7: log.level must be one of "debug", "info", "warn", "error", not 3',
    "keva.toml:8: unknown key log.colour; known here: level, format",
  ],
};

for (const [name, [file, ...expected]] of Object.entries(BAD_FILES)) {
  Deno.test(`loadConfig() refuses ${name}`, () => {
    assert.deepEqual(problems(file), expected);
  });
}

Deno.test("loadConfig() reports the first problems and the number of the others", () => {
  const unknown = Array.from({ length: 60_000 }, (_, i) => `setting${i} = 1\n`).join("");
  const found = problems(`${node()}[log]\n${unknown}`);
  assert.equal(found.length, 21);
  assert.equal(found[0], "keva.toml:7: unknown key log.setting0; known here: level, format");
  assert.equal(found.at(-1), "keva.toml: 59980 more problems");
  assert.equal(problems(node({ keva_port: "0", user_port: "0" }).repeat(100)).length, 21);
  assert.equal(problems(node(), {}, Array(1_000).fill("a=b")).length, 21);
});

Deno.test("loadConfig() names the variable or flag with an invalid value", () => {
  assert.deepEqual(problems(node(), { KEVA_INSECURE: "yes" }), [
    'KEVA_INSECURE: insecure must be true or false, not "yes"',
  ]);
  assert.deepEqual(problems(node(), {}, ["log.format=xml"]), [
    '--set log.format: log.format must be one of "text", "json", not "xml"',
  ]);
  assert.deepEqual(problems(node(), {}, ["log.levle=info", "insecure", "=1"]), [
    '--set log.levle=info: unknown setting "log.levle"; did you mean "log.level"?',
    "--set insecure: must be name=value, as in log.level=debug",
    "--set =1: must be name=value, as in log.level=debug",
  ]);
});

Deno.test("loadConfig() never throws, whatever is in the file", async () => {
  const line = fc.oneof(
    fc.constantFrom("[[node]]", "[node]", "[log]", "[limits]", "node = []", "node.a.b = {x = 1}"),
    fc.tuple(
      fc.constantFrom(
        "identity",
        "address",
        "keva_port",
        "wait_time",
        "level",
        "insecure",
        '"\\u0000"',
      ),
      fc.constantFrom(
        '"a"',
        "1",
        "[1, [2]]",
        "{ a = { b = 1 } }",
        "1.5e9",
        "nan",
        "1979-05-27",
        "'''",
      ),
    ).map((pair) => pair.join(" = ")),
    fc.string(),
  );
  await fc.assert(fc.property(fc.array(line, { maxLength: 12 }), (lines) => {
    problems(lines.join("\n"));
  }));
});
